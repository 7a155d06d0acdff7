/** The audit log of a member, from its start record to its stop record. */
import type { CallOrigin, HandledCall } from "../grpc/calls.ts";
import type { Address } from "../platform/address.ts";
import type { AuditCounters, RequestAudit } from "../server/contract/audit.ts";
import type { Member } from "../server/contract/member.ts";
import { auditClient } from "./clients.ts";
import { MemberActions } from "./member-actions.ts";
import { AuditQueue, Pool, type QueueOptions } from "./queue.ts";
import { quoted } from "./record-buffer.ts";
import { actionJson } from "./record-format.ts";
import { RequestAuditor } from "./request-auditor.ts";
import type { AuditRule } from "./rules.ts";

export interface AuditLogOptions extends QueueOptions {
  readonly rules: readonly AuditRule[];
  /** SHA-256 of the rules' text, so that the log shows when they changed. Undefined without a rules file. */
  readonly rulesDigest?: string | undefined;
  /** About rules that probably do not mean what was intended. */
  readonly ruleWarnings?: readonly string[];
}

export class AuditLog {
  readonly #options: AuditLogOptions;
  readonly #queue: AuditQueue;
  #requests: RequestAuditor | undefined;
  #actions: MemberActions | undefined;

  constructor(options: AuditLogOptions) {
    const { isStrict, rulesDigest } = options;
    this.#options = options;
    this.#queue = new AuditQueue(options);
    this.#queue.note("start", `,"strict":${isStrict}${rulesDigest === undefined ? "" : `,"rules":"${rulesDigest}"`}`);
    void this.#queue.flush();
  }

  get counters(): AuditCounters {
    return this.#queue;
  }

  get rules(): readonly AuditRule[] {
    return this.#options.rules;
  }

  /** Why the log may lack records that no counter shows. */
  get warnings(): readonly string[] {
    const { ruleWarnings = [], sink } = this.#options;
    return sink.warning === undefined ? ruleWarnings : [...ruleWarnings, sink.warning];
  }

  /** Writes the queued records. Resolves when that is done or has failed. */
  flush(): Promise<void> {
    return this.#queue.flush();
  }

  /** Call once, when the member has started. @returns the hooks for its services. */
  attach(member: Member): RequestAudit {
    const { rules, isStrict } = this.#options;
    this.#actions = new MemberActions(member, this.#queue, rules);
    return (this.#requests = new RequestAuditor(member, this.#queue, rules, isStrict));
  }

  onHandled(call: HandledCall, code: number, message: string): void {
    this.#requests?.onHandled(call, code, message);
  }

  /** Records an HTTP request that the access rules rejected before it reached a method. */
  httpDenied(remote: Address, origin: CallOrigin, path: string, reason: string): void {
    const { fragment, selector, share } = auditClient(this.#options.rules, remote, origin);
    if (!selector.selects("denied", "HTTP", undefined)) return;
    const buffer = this.#queue.begin();
    buffer.append(fragment);
    buffer.text(
      `${actionJson("HTTP", "denied", "denied")},"request":{"path":${quoted(path)}},"error":${quoted(reason)}`,
    );
    this.#queue.end(Pool.denials, share);
  }

  /** Call after the last response. Never rejects. */
  stop(): Promise<void> {
    this.#actions?.stop();
    return this.#queue.stop();
  }

  /** For an immediate exit: the server log reports the unwritten records. */
  abandon(): void {
    this.#actions?.stop();
    this.#queue.abandon();
  }
}
