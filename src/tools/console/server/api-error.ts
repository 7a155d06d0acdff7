/** Errors of the console's API. The page chooses its state by `kind`. */
import { messageOf } from "../../../base/errors.ts";
import { ClientError } from "../../../client/client-error.ts";
import { Code, reasons } from "../../../wire/errors.ts";
import type { FailureKind } from "../api.ts";

const statuses: Readonly<Record<FailureKind, number>> = {
  invalid: 400,
  "no-token": 401,
  rejected: 403,
  "not-permitted": 403,
  "not-found": 404,
  conflict: 409,
  compacted: 410,
  "too-large": 413,
  failed: 500,
  unreachable: 503,
  "outcome-unknown": 504,
};

export class ApiError extends Error {
  override readonly name = "ApiError";
  readonly kind: FailureKind;
  readonly status: number;

  constructor(kind: FailureKind, message: string, status: number = statuses[kind]) {
    super(message);
    this.kind = kind;
    this.status = status;
  }
}

export function apiErrorOf(error: unknown): ApiError {
  if (error instanceof ApiError) return error;
  if (error instanceof ClientError) return new ApiError(kindOf(error), error.description);
  // A failure to connect wraps the client's error.
  if (error instanceof Error && error.cause instanceof ClientError) return apiErrorOf(error.cause);
  return new ApiError("failed", messageOf(error));
}

const authenticationErrors: readonly string[] = [reasons.userEmpty, reasons.userNotFound, reasons.authFailed].map(
  ({ message }) => message,
);

function kindOf({ code, description }: ClientError): FailureKind {
  if (code === Code.PermissionDenied || code === Code.Unauthenticated) return "not-permitted";
  if (authenticationErrors.includes(description)) return "not-permitted";
  if (description === reasons.compacted.message) return "compacted";
  if (code === Code.Unavailable || code === Code.DeadlineExceeded) return "unreachable";
  return code === Code.InvalidArgument || code === Code.OutOfRange ? "invalid" : "failed";
}
