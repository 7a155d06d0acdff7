/** Figures of a member, for the table of members and the member's page. */
import type { MemberSummary } from "../../../diagnosis/types.ts";
import { Badge, QuotaBar } from "../components/controls.tsx";
import { size, unknown } from "../format.ts";

export function Role({ role, isReachable, error }: MemberSummary) {
  return (
    <span title={error}>
      {isReachable ? (
        <Badge tone={role === "leader" ? "info" : "neutral"}>{role}</Badge>
      ) : (
        <Badge tone="critical">unreachable</Badge>
      )}
    </span>
  );
}

export function Server({ product, quorateVersion, version = "" }: MemberSummary) {
  if (product !== "quorate") return `${product ?? ""} ${version}`.trim() || unknown;
  return (
    <span class="two-lines">
      quorate {quorateVersion} {version && <span class="muted">etcd API {version}</span>}
    </span>
  );
}

export function Memory({ residentBytes, anonymousBytes, memoryLimitBytes }: MemberSummary) {
  if (residentBytes === undefined || memoryLimitBytes === undefined) return size(residentBytes);
  return (
    <span class="two-lines" title={`${size(residentBytes)} resident, including file pages that the kernel can reclaim`}>
      {size(anonymousBytes ?? residentBytes)} <span class="muted">of {size(memoryLimitBytes)}</span>
    </span>
  );
}

export function Database({ dbBytes, quotaBytes }: MemberSummary) {
  if (dbBytes === undefined || quotaBytes === undefined) return size(dbBytes);
  return (
    <span class="with-bar">
      <span>
        {size(dbBytes)} <span class="muted">of {size(quotaBytes)}</span>
      </span>
      <QuotaBar share={dbBytes / quotaBytes} colour="series-1" />
    </span>
  );
}
