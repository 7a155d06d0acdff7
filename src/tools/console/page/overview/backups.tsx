/** The time span that can be restored, and the newest snapshot. */
import type { BackupStatus } from "../../api.ts";
import { call } from "../client.ts";
import { Card } from "../components/controls.tsx";
import { Loaded } from "../components/states.tsx";
import { dateTime, duration } from "../format.ts";
import { useQuery } from "../query.ts";

const refreshMs = 30_000;

export function Backups() {
  const query = useQuery("backups", (signal) => call("backups", {}, signal), { refresh: refreshMs });
  return (
    <Card title="Backups">
      <Loaded query={query}>{(status) => <Status {...status} />}</Loaded>
    </Card>
  );
}

function Status({ at, isKnown, continuous, lastSnapshotAt, summaries }: BackupStatus) {
  if (!isKnown) return <p class="empty">Unknown: no member's metrics could be read.</p>;
  if (continuous === undefined && lastSnapshotAt === undefined) {
    return (
      <p class="empty">No member reports a backup. Backups that are taken from outside the cluster are not shown.</p>
    );
  }
  const age = (time: number): string => (time === 0 ? "never" : `${duration((at - time) / 1000)} ago`);
  const window = continuous?.window;
  return (
    <div class="backups">
      {window && (
        <div class="window">
          <span>
            <strong>{dateTime(window.fromAt)}</strong>
            <span class="muted">revision {window.fromRevision}</span>
          </span>
          <span class="span">Restorable for {duration((window.toAt - window.fromAt) / 1000)}</span>
          <span>
            <strong>{dateTime(window.toAt)}</strong>
            <span class="muted">revision {window.toRevision}</span>
          </span>
        </div>
      )}
      {continuous && !window && <p>Continuous backup is configured, but nothing is restorable yet.</p>}
      <dl class="metadata">
        {summaries.map(({ source, latest, good }) => (
          <div key={source}>
            <dt>Latest state in {source}</dt>
            <dd>
              {[latest?.verdict ?? "none", latest?.reason ?? []].flat().join(": ")}
              {good && latest?.verdict !== "good" && `; good ${age(good.timeMs)}, at revision ${good.revision}`}
            </dd>
          </div>
        ))}
        {continuous && (
          <>
            <div>
              <dt>Upload lag</dt>
              <dd>{duration(continuous.lagSeconds)}</dd>
            </div>
            <div>
              <dt>Newest base snapshot</dt>
              <dd>{age(continuous.lastBaseAt)}</dd>
            </div>
            <div>
              <dt>Last verified</dt>
              <dd>{age(continuous.lastVerifiedAt)}</dd>
            </div>
          </>
        )}
        {lastSnapshotAt !== undefined && (
          <div>
            <dt>Newest scheduled snapshot</dt>
            <dd>{age(lastSnapshotAt)}</dd>
          </div>
        )}
      </dl>
    </div>
  );
}
