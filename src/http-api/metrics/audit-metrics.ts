/** `quorate_audit_*`: the state of the audit log. */
import type { AuditCounters } from "../../server/contract/audit.ts";
import type { MetricsRegistry } from "./registry.ts";

export function registerAuditMetrics(registry: MetricsRegistry, audit: AuditCounters): void {
  registry.counter(
    "quorate_audit_records_total",
    "Total number of records written to the audit log.",
    () => audit.written,
  );
  registry.counter(
    "quorate_audit_lost_records_total",
    "Total number of audit records dropped because the queue was full.",
    () => audit.lost,
  );
  registry.counter(
    "quorate_audit_refused_requests_total",
    "Total number of requests that strict mode refused because they could not be recorded.",
    () => audit.refused,
  );
  registry.gauge(
    "quorate_audit_queued_bytes",
    "Size of the audit records that are not written yet.",
    () => audit.queuedBytes,
  );
  registry.gauge("quorate_audit_failing", "1 if the last write to the audit log failed or hangs, otherwise 0.", () =>
    audit.isFailing ? 1 : 0,
  );
}
