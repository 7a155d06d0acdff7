/** The Overview screen: findings first, then members, the timeline, charts and backups. */
import { counted } from "../../../../base/counted.ts";
import type { Diagnosis, MemberSummary } from "../../../diagnosis/types.ts";
import type { Member } from "../../api.ts";
import { call } from "../client.ts";
import { Card } from "../components/controls.tsx";
import { Icon } from "../components/icon.tsx";
import { Limitations, Loaded, toneIcons } from "../components/states.tsx";
import { type Column, Table } from "../components/table.tsx";
import { clockTime, cores, count, duration } from "../format.ts";
import { useQuery } from "../query.ts";
import { link } from "../route.ts";
import { Backups } from "./backups.tsx";
import { Charts } from "./charts.tsx";
import { FindingView } from "./finding.tsx";
import { Database, Memory, Role, Server } from "./member-cells.tsx";
import { MemberPage } from "./member-page.tsx";
import { Timeline } from "./timeline.tsx";

const refreshMs = 5_000;

export function OverviewScreen({ parameters }: { parameters: URLSearchParams }) {
  const id = parameters.get("member");
  return id === null ? <Cluster /> : <MemberPage id={id} refreshMs={refreshMs} />;
}

function Cluster() {
  const query = useQuery("diagnosis", (signal) => call("diagnosis", {}, signal), { refresh: refreshMs });
  return (
    <Loaded query={query}>
      {(diagnosis) => (
        <>
          <section class="card" aria-label="Findings">
            {query.error ? <UnknownVerdict at={diagnosis.at} /> : <Verdict {...diagnosis} />}
            {diagnosis.findings.map((finding, index) => (
              <FindingView key={`${finding.check} ${index}`} {...finding} isFirst={index === 0} />
            ))}
          </section>
          <Limitations sentences={diagnosis.limitations} />
          <Card title="Members" hint={diagnosis.clusterId && `Cluster ${diagnosis.clusterId}`}>
            <Table label="Members" columns={memberColumns(diagnosis.at)} rows={diagnosis.members} empty="No members." />
          </Card>
          <Timeline
            events={diagnosis.timeline}
            now={diagnosis.at}
            hasEventLog={diagnosis.members.some(({ statistics }) => statistics === "available")}
          />
          <Charts />
          <Backups />
        </>
      )}
    </Loaded>
  );
}

function UnknownVerdict({ at }: { at: number }) {
  return (
    <div class="verdict warning">
      <Icon name="offline" />
      <h2 aria-live="polite">The state of the cluster is unknown</h2>
      <span class="muted">last checked at {clockTime(at)}</span>
    </div>
  );
}

function Verdict({ at, findings, members, hasQuorum }: Diagnosis) {
  const [critical, warnings] = ["critical", "warning"].map(
    (level) => findings.filter((f) => f.severity === level).length,
  );
  const reachable = members.filter(({ isReachable }) => isReachable).length;
  const tone = critical > 0 || !hasQuorum ? "critical" : warnings > 0 ? "warning" : "good";
  const problems = [
    critical > 0 && counted(critical, "critical problem"),
    warnings > 0 && counted(warnings, "warning"),
  ];
  const title =
    reachable === 0
      ? "The cluster is unreachable"
      : hasQuorum
        ? problems.filter(Boolean).join(" and ") || "No problems found"
        : "The cluster has no quorum";
  return (
    <div class={`verdict ${tone}`}>
      <Icon name={toneIcons[tone]} />
      <h2 aria-live="polite">{title}</h2>
      <span class="muted">
        {reachable} of {counted(members.length, "member")} reachable · checked at {clockTime(at)}
      </span>
    </div>
  );
}

function memberColumns(now: number): Column<Member>[] {
  const figures: Column<Member>[] = [
    { title: "Server", cell: Server },
    { title: "Term", kind: "number", cell: ({ term }) => count(term) },
    { title: "Revision", kind: "number", cell: ({ revision }) => revision ?? "–" },
    { title: "Lag (entries)", kind: "number", cell: ({ lagEntries }) => count(lagEntries) },
    { title: "Database", kind: "number", cell: Database },
    { title: "Memory", kind: "number", cell: Memory },
    { title: "CPU", kind: "number", cell: ({ cpuCores }) => <span title="Share of one core">{cores(cpuCores)}</span> },
    {
      title: "Uptime",
      kind: "number",
      cell: ({ startedAt }) => (startedAt ? duration((now - startedAt) / 1000) : "–"),
    },
  ];
  return [
    { title: "Member", cell: Name },
    { title: "Role", cell: RoleAndAge },
    ...figures.map(({ cell, ...column }) => ({
      ...column,
      cell: (member: Member) =>
        member.lastSeenAt === undefined ? cell(member) : <div class="last-known">{cell(member)}</div>,
    })),
  ];
}

function RoleAndAge(member: Member) {
  if (member.lastSeenAt === undefined) return <Role {...member} />;
  return (
    <span class="two-lines">
      <Role {...member} /> <span class="muted">values as of {clockTime(member.lastSeenAt)}</span>
    </span>
  );
}

function Name({ name, id, endpoint }: MemberSummary) {
  return (
    <span class="two-lines">
      <a href={link("overview", { member: id || name })} title={id}>
        <strong>{name}</strong>
      </a>{" "}
      <span class="mono muted">{endpoint ?? "not started"}</span>
    </span>
  );
}
