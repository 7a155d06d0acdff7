/** Classifies gRPC failures: whether the request had an effect, and whether another attempt can succeed. */
import { backoffMs } from "../../base/backoff.ts";
import { GrpcError } from "../../grpc/status.ts";
import { Code, codeName, reasons } from "../../wire/errors.ts";
import { CompactedError, type ErrorCode, EtcdError } from "./errors.ts";

export type Failure =
  /** No effect; this member cannot serve the request now. */
  | "notStarted"
  /** No effect; a new token may help. */
  | "staleToken"
  /** No effect; the endpoint is not a member. */
  | "misdirected"
  /** No effect; every member would respond the same. */
  | "rejected"
  /** Unknown effect; another attempt may succeed. */
  | "interrupted"
  /** Unknown effect; another attempt would not help. */
  | "failed";

/** Returned before a proposal is made. */
const notStartedMessages: ReadonlySet<string> = new Set([
  reasons.noLeader.message,
  reasons.notSupportedForLearner.message,
  reasons.tooManyRequests.message,
  "raft proposal dropped",
]);

const staleTokenMessages: ReadonlySet<string> = new Set([
  reasons.userEmpty.message,
  reasons.invalidAuthToken.message,
  reasons.authOldRevision.message,
]);

const codesByMessage: ReadonlyMap<string, number> = new Map(
  Object.values(reasons)
    .filter(({ message, code }) => message.startsWith("etcdserver: ") && code !== Code.Unknown)
    // Members also send this message with `Unknown`.
    .filter((reason) => reason !== reasons.overloaded)
    .map(({ message, code }) => [message, code]),
);

/** etcd's gRPC proxy forwards a member's errors without their codes. */
function codeOf({ code, message }: GrpcError): number {
  return code === Code.Unknown ? (codesByMessage.get(message) ?? code) : code;
}

/** @param requestBytes - the size of the request, if it is a write. */
export function classify(error: GrpcError, requestBytes?: number): Failure {
  const { message, isUnsent } = error;
  if (isUnsent || notStartedMessages.has(message)) return "notStarted";
  if (staleTokenMessages.has(message)) return "staleToken";
  switch (codeOf(error)) {
    case Code.InvalidArgument:
    case Code.NotFound:
    case Code.AlreadyExists:
    case Code.PermissionDenied:
    case Code.FailedPrecondition:
    case Code.OutOfRange:
    case Code.Unimplemented:
    case Code.Unauthenticated:
      return /^(unexpected HTTP status code|unknown service) /.test(message) ? "misdirected" : "rejected";
    case Code.ResourceExhausted:
      // A member that exceeds its quota while applying a write reports NOSPACE although the write took effect.
      if (!message.startsWith(reasons.messageTooLarge.message)) return "failed";
      // Behind a proxy, the message that was too large may be the response.
      return requestBytes === undefined || message.includes(`(${requestBytes} vs`) ? "rejected" : "failed";
    case Code.DataLoss:
      return "failed";
    case Code.Unknown:
      // etcd maps neither these permanent errors nor several transient ones, such as a lease renewal during an election.
      return message.startsWith("auth: ") ? "rejected" : "interrupted";
    default:
      return "interrupted";
  }
}

export function publicError(error: GrpcError): EtcdError {
  const { message } = error;
  const code = codeOf(error);
  if (message === reasons.compacted.message) return new CompactedError();
  const isDefined = code > Code.OK && code <= Code.Unauthenticated;
  return new EtcdError(isDefined ? (codeName(code) as ErrorCode) : "Unknown", message);
}

export function closedError(): EtcdError {
  return new EtcdError("Canceled", "the client is closed");
}

/** Parses the `cancel_reason` of a watch, which is either a printed status or plain text. */
export function statusOfCancelReason(reason: string): GrpcError {
  const [, name, message = reason] = /^rpc error: code = (\w+) desc = (.*)$/s.exec(reason) ?? [];
  const code = Object.entries(Code).find(([known]) => known === name)?.[1];
  return new GrpcError(
    code ?? codesByMessage.get(message) ?? Code.FailedPrecondition,
    message || reasons.watchCanceled.message,
  );
}

const pauseMs = { first: 10, max: 250 };

/** Exponential backoff with jitter. @param random - in `[0, 1)`. */
export function retryPauseMs(failures: number, random: number): number {
  return backoffMs(pauseMs, failures - 1) * (0.5 + random / 2);
}
