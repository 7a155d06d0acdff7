/** What the services and the metrics know of the audit log (src/audit/). */
import type { StreamCall } from "../../grpc/calls.ts";
import type { GrpcServer } from "../../grpc/server.ts";

export type AuditedRegistry = Pick<GrpcServer, "unary" | "serverStream" | "bidi">;

/** The bytes are borrowed. */
export interface WatchAttempt {
  readonly key: Uint8Array;
  readonly rangeEnd?: Uint8Array;
  readonly startRevision: number;
  /** Why the watch will deliver no events. */
  readonly error: string | undefined;
}

export interface RequestAudit {
  /** The methods that are registered through the result are recorded. */
  observe(server: AuditedRegistry): AuditedRegistry;
  /** Whether a watch may be created. If not, strict mode has failed the call. */
  admitsWatch(call: StreamCall, range: Pick<WatchAttempt, "key" | "rangeEnd">): boolean;
  watched(call: StreamCall, attempt: WatchAttempt): void;
}

export interface AuditCounters {
  readonly written: number;
  readonly lost: number;
  /** Requests that strict mode refused. */
  readonly refused: number;
  readonly queuedBytes: number;
  /** The last write failed. */
  readonly isFailing: boolean;
}
