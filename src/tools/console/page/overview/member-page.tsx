/** One member: its identity, state, certificates and alarms, and the findings that name it. */
import type { ComponentChildren } from "preact";
import type { MemberDetail } from "../../api.ts";
import { call } from "../client.ts";
import { Badge, Card } from "../components/controls.tsx";
import { Loaded, Notice } from "../components/states.tsx";
import { Table } from "../components/table.tsx";
import { clockTime, cores, count, dateTime, duration, unknown } from "../format.ts";
import { useQuery } from "../query.ts";
import { link } from "../route.ts";
import { FindingView } from "./finding.tsx";
import { Database, Memory, Role, Server } from "./member-cells.tsx";

const dayMs = 86_400_000;
/** As in `quorate doctor`. */
const validityMs = { critical: 7 * dayMs, warning: 30 * dayMs };

export function MemberPage({ id, refreshMs }: { id: string; refreshMs: number }) {
  const query = useQuery(id, (signal) => call("member", { id }, signal), { refresh: refreshMs });
  return (
    <>
      <a class="back" href={link("overview")}>
        ← All members
      </a>
      <Loaded query={query}>{(member) => <Member {...member} />}</Loaded>
    </>
  );
}

function Member(member: MemberDetail) {
  const { name, at, error, findings, startedAt, lastSeenAt } = member;
  const age = lastSeenAt === undefined ? undefined : `Last known, as of ${clockTime(lastSeenAt)}`;
  return (
    <>
      <div class="controls member-head">
        <h2>{name}</h2>
        <Role {...member} />
        <span class="actions muted">Checked at {clockTime(at)}</span>
      </div>
      {error !== undefined && <Notice tone={member.isReachable ? "neutral" : "critical"}>No status: {error}</Notice>}
      <div class="columns">
        <Card title="Identity">
          <Facts
            items={[
              ["Member ID", <Lines lines={[member.id]} />],
              ["Cluster ID", <Lines lines={[member.clusterId ?? ""]} />],
              ["Client URLs", <Lines lines={member.clientUrls} />],
              ["Peer URLs", <Lines lines={member.peerUrls} />],
              [age === undefined ? "Version" : "Last version", <Server {...member} />],
              ["Started", startedAt ? `${dateTime(startedAt)}, ${duration((at - startedAt) / 1000)} ago` : unknown],
            ]}
          />
        </Card>
        <Card title="State" hint={age}>
          <Facts
            items={[
              ["Term", count(member.term)],
              ["Revision", member.revision ?? unknown],
              ["Lag (entries)", count(member.lagEntries)],
              ["Database", <Database {...member} />],
              ["Memory", <Memory {...member} />],
              ["CPU", cores(member.cpuCores)],
            ]}
          />
        </Card>
      </div>
      <Alarms {...member} />
      <Certificates {...member} />
      {findings.length > 0 && (
        <Card title="Findings">
          {findings.map((finding, index) => (
            <FindingView key={`${finding.check} ${index}`} {...finding} isFirst={index === 0} />
          ))}
        </Card>
      )}
    </>
  );
}

function Facts({ items }: { items: readonly (readonly [label: string, value: ComponentChildren])[] }) {
  return (
    <dl class="facts">
      {items.map(([label, value]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

function Lines({ lines }: { lines: readonly string[] }) {
  return <span class="mono lines">{lines.join("\n") || unknown}</span>;
}

function Alarms({ alarms }: MemberDetail) {
  return (
    <Card title="Alarms" hint="An alarm of any member restricts the whole cluster">
      <Table
        label="Alarms"
        rows={alarms ?? []}
        columns={[
          { title: "Alarm", cell: ({ type }) => <Badge tone="critical">{type}</Badge> },
          { title: "Member", kind: "wide", cell: ({ member, isOwn }) => (isOwn ? `${member} (this member)` : member) },
        ]}
        empty={alarms === undefined ? "Unknown: no member reports its status." : "No alarms."}
      />
    </Card>
  );
}

function Certificates({ certificates, reportsCertificates, usesTls, at }: MemberDetail) {
  const expiry = (leftMs: number) => (
    <Badge tone={leftMs < validityMs.critical ? "critical" : leftMs < validityMs.warning ? "warning" : "good"}>
      {leftMs < 0 ? `expired ${duration(-leftMs / 1000)} ago` : `in ${duration(leftMs / 1000)}`}
    </Badge>
  );
  return (
    <Card title="Certificates" hint={usesTls && !reportsCertificates ? "As presented in TLS handshakes" : undefined}>
      <Table
        label="Certificates"
        rows={certificates}
        columns={[
          { title: "Flag", cell: ({ use }) => <span class="mono">{use}</span> },
          { title: "Subject", kind: "wide", cell: ({ subject }) => <span title={subject}>{subject}</span> },
          { title: "Valid until", cell: ({ notAfter }) => dateTime(notAfter) },
          { title: "Expiry", cell: ({ notAfter }) => expiry(notAfter - at) },
        ]}
        empty={usesTls ? "Unknown: no handshake has shown a certificate." : "None of the member's known URLs uses TLS."}
      />
    </Card>
  );
}
