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
  /** The reason if strict mode refuses a watch. The other watches of its stream are not affected. */
  refusalOfWatch(call: StreamCall, range: Pick<WatchAttempt, "key" | "rangeEnd">): string | undefined;
  watched(call: StreamCall, attempt: WatchAttempt): void;
}

export interface AuditCounters {
  readonly written: number;
  readonly lost: number;
  /** Requests that strict mode refused. */
  readonly refused: number;
  readonly queuedBytes: number;
  /** The last write failed, or hangs. */
  readonly isFailing: boolean;
}
