/** Records what a member does without a client: lease expiry, automatic compaction, repair, backups and changes to the cluster. */
import type { Timer } from "../platform/clock.ts";
import type { EventKind } from "../server/contract/event-log.ts";
import type { Member } from "../server/contract/member.ts";
import type { EtcdError } from "../wire/errors.ts";
import type { RequestKind } from "../wire/hot/raft-request.ts";
import { fieldsJson } from "./message-fields.ts";
import { type AuditedMethod, auditedMethod } from "./methods.ts";
import { outcomeOfChange } from "./outcome.ts";
import { type AuditQueue, Pool, shareOf } from "./queue.ts";
import { quoted } from "./record-buffer.ts";
import { actionJson, errorJson, poolOf, writeRevision } from "./record-format.ts";
import { type AuditRule, Selector } from "./rules.ts";
import { subjectOf } from "./subject.ts";

const pollIntervalMs = 1000;
const recordedEvents: ReadonlySet<EventKind> = new Set(["membership", "alarm", "compaction", "repair", "backup"]);
const paths: Partial<Record<RequestKind, string>> = {
  leaseRevoke: "/etcdserverpb.Lease/LeaseRevoke",
  compaction: "/etcdserverpb.KV/Compact",
};
const origin = ',"protocol":"internal"';
const share = shareOf("");

export class MemberActions {
  readonly #member: Member;
  readonly #queue: AuditQueue;
  readonly #selector: Selector;
  readonly #methods = new Map<string, AuditedMethod>();
  readonly #timer: Timer;
  #lastEvent = 0;

  constructor(member: Member, queue: AuditQueue, rules: readonly AuditRule[]) {
    this.#member = member;
    this.#queue = queue;
    this.#selector = new Selector(rules, undefined, undefined);
    for (const [kind, path] of Object.entries(paths)) this.#methods.set(kind, auditedMethod(path));
    member.lifecycle.onDecided = (kind, request, error, revision) => this.#decided(kind, request, error, revision);
    this.#timer = member.platform.clock.setTicker(() => this.#recordEvents(), pollIntervalMs);
  }

  stop(): void {
    this.#timer.cancel();
    this.#recordEvents();
  }

  #decided(kind: RequestKind, request: Uint8Array, error: EtcdError | undefined, revision: number): void {
    const method = this.#methods.get(kind);
    if (method === undefined || !this.#selector.selects(method.auditClass, method.name, undefined)) return;
    const outcome = error === undefined ? "success" : outcomeOfChange(error.message, true, true);
    const { fields = new Map() } = subjectOf(method, request);
    const buffer = this.#queue.begin();
    buffer.text(origin + actionJson(method.name, method.auditClass, outcome) + fieldsJson("request", fields));
    writeRevision(buffer, revision);
    if (error !== undefined) buffer.text(errorJson(error.code, error.message));
    this.#queue.end(poolOf(method.auditClass, outcome), share);
  }

  #recordEvents(): void {
    const { events } = this.#member;
    if (events.count === this.#lastEvent) return;
    for (const { kind, summary } of events.after(this.#lastEvent)) {
      if (!recordedEvents.has(kind)) continue;
      this.#queue.begin().text(`${origin},"event":"${kind}","summary":${quoted(summary)}`);
      this.#queue.end(Pool.administration, share);
    }
    this.#lastEvent = events.count;
  }
}
