/** The prefix quotas on the Space screen. */
import type { QuotaAmount, QuotaPrefixReport, QuotaReport } from "../../../diagnosis/quota-types.ts";
import type { Space } from "../../api.ts";
import { Badge, Card, nearlyFullShare, QuotaBar } from "../components/controls.tsx";
import { Notice } from "../components/states.tsx";
import { type Column, Table } from "../components/table.tsx";
import { count, percent, size } from "../format.ts";

const recentMs = 300_000;

type Row = QuotaPrefixReport & { readonly quota: QuotaReport };

export function LimitsDifferences({ lines }: { lines: readonly string[] }) {
  return lines.length === 0 ? null : (
    <Notice tone="warning">
      <p>The members enforce different prefix quotas. Give each the same limits file.</p>
      {lines.map((line) => (
        <p key={line}>{line}</p>
      ))}
    </Notice>
  );
}

export function Quotas({ limits }: Pick<Space, "limits">) {
  if (limits === undefined) return null;
  const rows = limits.quotas.flatMap((quota) => quota.usage.map((used) => ({ ...used, quota })));
  return (
    <>
      {limits.fileError !== undefined && (
        <Notice tone="warning">This member keeps its previous limits: {limits.fileError}</Notice>
      )}
      {limits.quotas
        .filter(({ warning }) => warning !== undefined)
        .map(({ name, warning }) => (
          <Notice key={name} tone="warning">
            Quota {name}: {warning}
          </Notice>
        ))}
      <Card title="Prefix quotas">
        <Table
          label="Prefix quotas"
          rows={rows.sort((a, b) => b.share - a.share)}
          columns={columns}
          empty="No prefix has a quota."
        />
      </Card>
    </>
  );
}

const columns: Column<Row>[] = [
  { title: "Prefix", kind: "wide", cell: ({ prefix }) => <span class="mono">{prefix}</span> },
  { title: "Quota", cell: ({ quota }) => `${quota.name}${quota.mode === "report" ? " (report only)" : ""}` },
  { title: "State", cell: state },
  {
    title: "Used",
    kind: "number",
    cell: ({ share }) => (
      <span class="with-bar">
        {percent(share)}
        <QuotaBar share={share} colour="live" />
      </span>
    ),
  },
  { title: "Live data", kind: "number", cell: ({ bytes }) => amount(bytes, size) },
  { title: "Keys", kind: "number", cell: ({ keys }) => amount(keys, count) },
  { title: "History", kind: "number", cell: ({ history }) => amount(history, size) },
];

function state({ prefixBase64, share, quota: { mode, lastRejection, warning } }: Row) {
  const tone = mode === "enforce" ? "critical" : "warning";
  if (lastRejection?.prefixBase64 === prefixBase64 && lastRejection.ageMs <= recentMs)
    return <Badge tone={tone}>Rejecting writes</Badge>;
  if (share >= 1) return <Badge tone={tone}>{share > 1 ? "Over quota" : "Full"}</Badge>;
  if (share >= nearlyFullShare) return <Badge tone="warning">Nearly full</Badge>;
  return warning === undefined ? <Badge tone="good">OK</Badge> : <Badge tone="warning">Check prefix</Badge>;
}

function amount({ used, limit }: QuotaAmount, format: (value: number) => string): string {
  return limit === undefined ? format(used) : `${format(used)} of ${format(limit)}`;
}
