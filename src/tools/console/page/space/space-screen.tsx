/**
 * The Space screen: what fills the database and when it will be full. Members scan their index for this, so it does not
 * refresh automatically.
 */
import { useState } from "preact/hooks";
import { counted } from "../../../../base/counted.ts";
import type { Space, SpacePart } from "../../api.ts";
import { call } from "../client.ts";
import { Bar, Card, Command, Figures, Legend } from "../components/controls.tsx";
import { Loaded, Notice, State } from "../components/states.tsx";
import { type Column, Table } from "../components/table.tsx";
import { clockTime, count, growth, percent, size } from "../format.ts";
import { useQuery } from "../query.ts";
import { LimitsDifferences, Quotas } from "./quotas.tsx";
import { bytesOf, partLink, partName, Treemap } from "./treemap.tsx";

const legend = [
  ["live", "Live data"],
  ["old", "History"],
] as const;

export function SpaceScreen() {
  const [loads, setLoads] = useState(0);
  const [endpoint, setEndpoint] = useState<string>();
  const query = useQuery("space", async (signal) => ({ ...(await call("space", {}, signal)), at: Date.now() }), {
    generation: loads,
    isCostly: true,
  });
  const members = query.data?.members ?? [];
  const member =
    members.find((each) => each.endpoint === endpoint) ?? members.find(({ hasSizes }) => hasSizes) ?? members[0];
  return (
    <Loaded query={query}>
      {({ at, limitsDifferences }) => (
        <>
          {member.snapshot ? (
            <p class="muted">
              Snapshot at revision {member.snapshot.revision},{" "}
              {member.snapshot.compactRevision === 0
                ? "never compacted"
                : `compacted at revision ${member.snapshot.compactRevision}`}
            </p>
          ) : (
            <div class="controls">
              <label class="muted" for="member">
                Member
              </label>
              <select id="member" value={member.endpoint} onChange={(event) => setEndpoint(event.currentTarget.value)}>
                {members.map((each) => (
                  <option key={each.endpoint}>{each.endpoint}</option>
                ))}
              </select>
              <div class="actions">
                <span class="muted">Measured at {clockTime(at)}</span>
                <button onClick={() => setLoads(loads + 1)}>Refresh</button>
              </div>
            </div>
          )}
          <LimitsDifferences lines={limitsDifferences} />
          <MemberSpace {...member} />
        </>
      )}
    </Loaded>
  );
}

function MemberSpace(space: Space) {
  const { hasSizes, shortage, parts } = space;
  return (
    <>
      {shortage && (
        <Notice tone="critical">
          <p>
            Writes are rejected: {shortage.reason}. This lasts until {shortage.until}.
          </p>
          {shortage.command !== "" && <Command text={shortage.command} />}
        </Notice>
      )}
      {!hasSizes && (
        <Notice tone="neutral">
          This member reports neither sizes by prefix nor growth, as is usual for upstream etcd. Key counts are shown
          instead, and a few large keys can fill the database. For bytes, save a snapshot and open it with quorate
          console --snapshot FILE.
        </Notice>
      )}
      <Figures items={figuresOf(space)} />
      <Quotas limits={space.limits} />
      <Card
        title={hasSizes ? "Space by prefix" : "Key count by prefix"}
        hint={hasSizes ? undefined : "Tiles show the number of keys, not their size"}
        actions={hasSizes && <Legend items={legend} />}
      >
        {parts.length === 0 ? (
          <State icon="folder" title="The database has no keys" />
        ) : (
          <>
            <Treemap {...space} />
            <Table label="Prefixes" rows={parts} columns={partColumns(space)} empty="" />
          </>
        )}
      </Card>
      {hasSizes && (
        <div class="columns">
          <Card title="Largest keys">
            <Table
              label="Largest keys"
              rows={space.largestKeys}
              columns={[keyColumn(space), { title: "Size", kind: "number", cell: (key) => size(key.liveBytes) }]}
              empty="No keys."
            />
          </Card>
          <Card title="Most revised keys">
            <Table
              label="Most revised keys"
              rows={space.mostRevisedKeys}
              columns={[
                keyColumn(space),
                { title: "Old revisions", kind: "number", cell: (key) => count(key.oldRevisions) },
                { title: "History", kind: "number", cell: (key) => size(key.historyBytes) },
              ]}
              empty="No key has old revisions."
            />
          </Card>
        </div>
      )}
    </>
  );
}

function figuresOf(space: Space): [string, string, string][] {
  const { fileBytes, freeBytes, quotaBytes, total, bytesPerMinute, timeUntilFull, volumeFreeBytes } = space;
  const quota = quotaBytes === undefined ? "" : `${percent(fileBytes / quotaBytes)} of the ${size(quotaBytes)} quota`;
  const file: [string, string, string] = ["Database file", size(fileBytes), quota];
  const free: [string, string, string] = ["Free pages", size(freeBytes), "released by defragmentation"];
  if (!space.hasSizes) return [file, ["Keys", count(total.keys), ""], free];
  const steady = bytesPerMinute === undefined ? "Measuring" : bytesPerMinute > 0 ? "No limit" : "Not growing";
  const trend = [bytesPerMinute && growth(bytesPerMinute), volumeFreeBytes && `${size(volumeFreeBytes)} free on disk`];
  const sizes: [string, string, string][] = [
    file,
    ["Live data", size(total.liveBytes), counted(total.keys, "key")],
    ["History", size(total.historyBytes), "released by compaction"],
    free,
  ];
  if (space.snapshot !== undefined) return sizes;
  return [
    ...sizes,
    ["Forecast", timeUntilFull === undefined ? steady : `Full in ${timeUntilFull}`, trend.filter(Boolean).join(" · ")],
  ];
}

function partColumns(space: Space): Column<SpacePart>[] {
  const { hasSizes, total } = space;
  const whole = hasSizes ? bytesOf(total) : total.keys;
  const shares = (part: SpacePart): number[] =>
    hasSizes ? [part.liveBytes / whole, part.historyBytes / whole] : [part.keys / whole, 0];
  const columns: Column<SpacePart>[] = [
    {
      title: "Prefix",
      kind: "wide",
      cell: (part) => (
        <a class={part.name && "mono"} {...partLink(space, part)}>
          {partName(part)}
        </a>
      ),
    },
    {
      title: hasSizes ? "Share of bytes" : "Share of key count",
      kind: "number",
      cell: (part) => {
        const [live, history] = shares(part);
        return (
          <span class="with-bar">
            {percent(live + history)}
            <Bar
              parts={[
                [live, "live"],
                [history, "old"],
              ]}
            />
          </span>
        );
      },
    },
    { title: "Keys", kind: "number", cell: (part) => count(part.keys) },
  ];
  if (!hasSizes) return columns;
  columns.push(
    { title: "Live data", kind: "number", cell: (part) => size(part.liveBytes) },
    { title: "History", kind: "number", cell: (part) => size(part.historyBytes) },
  );
  if (space.snapshot !== undefined) return columns;
  return [...columns, { title: "Growth", kind: "number", cell: (part) => growth(part.bytesPerMinute) }];
}

function keyColumn(space: Space): Column<Space["largestKeys"][number]> {
  return {
    title: "Key",
    kind: "wide",
    cell: ({ name }) => (
      <a class="mono" {...partLink(space, { name, isKey: true })} title={name.text}>
        {name.text}
      </a>
    ),
  };
}
