/**
 * Client errors, formatted as clientv3 formats them: etcd's own messages without a prefix (`etcdserver: key is not
 * provided`), a timeout as `context deadline exceeded`, and all others as `rpc error: code = Unavailable desc = ...`.
 */
import { messageOf } from "../base/errors.ts";
import { GrpcError } from "../grpc/status.ts";
import { Code, codeName, reasons } from "../wire/errors.ts";

/** Messages that clientv3 recognizes and therefore prints without their code. */
const knownMessages: ReadonlySet<string> = new Set(
  Object.values(reasons)
    .map((reason) => reason.message)
    .filter((message) => message.startsWith("etcdserver: ")),
);

/** Why an endpoint could not be used. */
export interface ConnectionCause {
  /** Without a password. */
  readonly endpoint: string;
  readonly kind:
    | "refused"
    | "dns"
    | "unreachable"
    | "no-response"
    | "tls-required"
    | "not-tls"
    | "unknown-ca"
    | "wrong-name"
    | "server-certificate"
    | "client-certificate-missing"
    | "client-certificate-rejected"
    | "not-grpc"
    | "other";
  /** The cause and the likely fix. */
  readonly text: string;
}

interface ClientErrorOptions {
  readonly cause?: unknown;
  readonly connectionCauses?: readonly ConnectionCause[];
}

export class ClientError extends Error {
  override readonly name = "ClientError";
  readonly code: number;
  /** The server's message, without the `rpc error` prefix. */
  readonly description: string;
  /** Empty unless the client explains its failures; `description` and `message` are then the explanation. */
  readonly connectionCauses: readonly ConnectionCause[];

  /** @param message - the error as clientv3 prints it. */
  constructor(code: number, description: string, message: string, options?: ClientErrorOptions) {
    super(message, options);
    this.code = code;
    this.description = description;
    this.connectionCauses = options?.connectionCauses ?? [];
  }
}

/** Formats a status as grpc-go does: `rpc error: code = NotFound desc = ...`. */
export function statusText(error: GrpcError): string {
  return `rpc error: code = ${codeName(error.code)} desc = ${error.message}`;
}

/** Converts the error of a call. @param timedOut - the client's own deadline has passed. */
export function clientError(error: unknown, timedOut = false): ClientError {
  if (error instanceof ClientError) return error;
  if (!(error instanceof GrpcError)) {
    const text = messageOf(error);
    return new ClientError(Code.Unknown, text, text, { cause: error });
  }
  const { code, message } = error;
  if (knownMessages.has(message)) return new ClientError(code, message, message, { cause: error });
  if (timedOut && code === Code.DeadlineExceeded) {
    return new ClientError(code, message, "context deadline exceeded", { cause: error });
  }
  if (code === Code.Canceled) return new ClientError(code, message, "context canceled", { cause: error });
  return new ClientError(code, message, statusText(error), { cause: error });
}

export function isClientError(error: unknown, description: string): boolean {
  return error instanceof ClientError && error.description === description;
}
