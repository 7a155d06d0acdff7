/** Counts and logs the writes beyond each quota. The client gets only etcd's error, so the details are here. */
import { compareBytes } from "../../../base/bytes.ts";
import { humanSize } from "../../../base/human-size.ts";
import { printableKey } from "../../../base/printable-key.ts";
import type { Store } from "../../../mvcc/store.ts";
import type { Clock } from "../../../platform/clock.ts";
import type { Logger } from "../../../platform/logger.ts";
import type { QuotaRejection, QuotaRule } from "../../contract/prefix-quotas.ts";
import { compactionCommand } from "../shortage.ts";
import type { Violation } from "./admission.ts";
import { prefixBytes } from "./rule-table.ts";

const LOG_INTERVAL_MS = 60_000;
/** As in the limits file. */
const limitNames = { liveBytes: "bytes", keys: "keys", historyBytes: "history" } as const;

interface Entry {
  writes: number;
  loggedMs: number;
  rejected?: Pick<Violation, "rule" | "prefix" | "resource"> & { readonly atMs: number };
}

export class ViolationLog {
  readonly #store: Pick<Store, "currentRevision">;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #byName = new Map<string, Entry>();

  constructor(store: Pick<Store, "currentRevision">, clock: Clock, log: Logger) {
    this.#store = store;
    this.#clock = clock;
    this.#log = log;
  }

  writesOf({ name }: QuotaRule): number {
    return this.#byName.get(name)?.writes ?? 0;
  }

  lastRejectionOf(current: QuotaRule): QuotaRejection | undefined {
    const rejected = this.#byName.get(current.name)?.rejected;
    if (rejected === undefined || !current.isEnforced) return undefined;
    const { rule, prefix, resource, atMs } = rejected;
    const hasSameScope = compareBytes(rule.prefix, current.prefix) === 0 && rule.isPerChild === current.isPerChild;
    if (!hasSameScope || rule.limits[resource] !== current.limits[resource]) return undefined;
    return { prefix: prefixBytes(prefix), limit: limitNames[resource], ageMs: this.#clock.monotonic() - atMs };
  }

  /** Forgets the counts of all other rules. */
  retain(rules: readonly QuotaRule[]): void {
    const names = new Set(rules.map(({ name }) => name));
    for (const name of this.#byName.keys()) if (!names.has(name)) this.#byName.delete(name);
  }

  record({ rule, prefix, resource, used, charge }: Violation): void {
    const entry = this.#byName.get(rule.name) ?? { writes: 0, loggedMs: -Infinity };
    this.#byName.set(rule.name, entry);
    entry.writes++;
    const nowMs = this.#clock.monotonic();
    if (rule.isEnforced) entry.rejected = { rule, prefix, resource, atMs: nowMs };
    if (nowMs - entry.loggedMs < LOG_INTERVAL_MS) return;
    entry.loggedMs = nowMs;
    const format = resource === "keys" ? String : humanSize;
    const message = rule.isEnforced
      ? "rejected writes that exceed a prefix quota"
      : "accepted writes that exceed a prefix quota in report mode";
    this.#log.warn(message, {
      quota: rule.name,
      prefix: printableKey(prefixBytes(prefix)),
      resource: limitNames[resource],
      limit: format(rule.limits[resource]),
      used: format(used[resource]),
      requested: format(charge[resource]),
      "writes-total": entry.writes,
      ...(rule.isEnforced &&
        resource === "historyBytes" && { "to-end-it-now": compactionCommand(this.#store.currentRevision) }),
    });
  }
}
