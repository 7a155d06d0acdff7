/** The cluster's leases, and the keys of one lease. */
import { counted } from "../../../../base/counted.ts";
import type { Lease } from "../../api.ts";
import { call } from "../client.ts";
import { Bar } from "../components/controls.tsx";
import { Icon } from "../components/icon.tsx";
import { Loaded, State } from "../components/states.tsx";
import { duration } from "../format.ts";
import { pause, useQuery } from "../query.ts";
import { keyLink, link } from "../route.ts";
import { List, Pager, usePages } from "./list.tsx";

const refreshMs = 3_000;
/** A member lists and sorts all its leases for each page. */
const refreshMsPerLease = 0.5;

export function leaseLink(id: string): string {
  return link("keys", { view: "leases", lease: id });
}

export function timeLeft({ secondsLeft }: Lease): string {
  return secondsLeft < 0 ? "expired" : `${duration(secondsLeft)} left`;
}

export function LeaseList({ selected, isLive }: { selected: string; isLive: boolean }) {
  const pages = usePages("leases");
  const query = useQuery(pages.from, (signal) => call("leases", { from: pages.from }, signal), {
    refresh: isLive ? ({ total }) => pause(Math.max(refreshMs, total * refreshMsPerLease)) : undefined,
    isCostly: true,
    generation: isLive,
  });
  const itemOf = (lease: Lease) => ({
    id: lease.id,
    href: leaseLink(lease.id),
    content: (
      <>
        <Icon name="clock" />
        <span class="name">{lease.id}</span>
        <span class="muted">{timeLeft(lease)}</span>
        <Bar parts={[[Math.max(0, lease.secondsLeft) / lease.grantedSeconds, "series-1"]]} />
      </>
    ),
  });
  return (
    <Loaded query={query}>
      {({ leases, total, next }) => (
        <>
          {leases.length === 0 ? (
            <State icon="clock" title="No leases" />
          ) : (
            <List label="Leases" items={leases.map(itemOf)} selected={selected} />
          )}
          <Pager summary={counted(total, "lease")} pages={pages} next={next} />
        </>
      )}
    </Loaded>
  );
}

export function LeaseView({ id }: { id: string }) {
  const query = useQuery(id, (signal) => call("lease", { id }, signal));
  return (
    <Loaded query={query}>
      {(lease) =>
        lease.secondsLeft < 0 ? (
          <State icon="clock" title="The lease has expired or does not exist" />
        ) : (
          <>
            <div class="detail-head">
              <h2 class="mono">Lease {lease.id}</h2>
              <p class="muted">
                Granted for {duration(lease.grantedSeconds)} · {counted(lease.total, "key")}
                {lease.total > lease.keys.length && `, of which ${lease.keys.length} are shown`}
              </p>
            </div>
            {lease.total === 0 ? (
              <State icon="file" title="No keys are attached" />
            ) : (
              <List
                label="Keys of the lease"
                selected=""
                items={lease.keys.map(({ id: key, text }) => ({
                  id: key,
                  href: keyLink(key),
                  content: (
                    <>
                      <Icon name="file" />
                      <span class="name">{text}</span>
                    </>
                  ),
                }))}
              />
            )}
          </>
        )
      }
    </Loaded>
  );
}
