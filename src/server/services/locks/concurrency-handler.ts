/**
 * Wraps the async handlers of the Lock and Election services (the "recipes"). As in etcd, their errors lose their gRPC
 * code.
 */
import { copyBytes } from "../../../base/bytes.ts";
import type { UnaryCall } from "../../../grpc/calls.ts";
import { Code, EtcdError } from "../../../wire/errors.ts";
import { decodeRequest } from "../../../wire/wire-error.ts";
import { CallCancelledError } from "./local-client.ts";
import type { MessageCodec, ServiceContext } from "../service-context.ts";

/** @param run - owns the request. */
export function recipeHandler<Request, Response>(
  context: ServiceContext,
  request: MessageCodec<Request>,
  response: MessageCodec<Response>,
  run: (request: Request, call: UnaryCall) => Promise<Response>,
): (call: UnaryCall, bytes: Uint8Array) => void {
  return (call, bytes) => {
    if (!context.admit(call, "unary")) return;
    context.attempt(call, () => {
      const decoded = decodeRequest((input: Uint8Array) => request.decode(input), copyBytes(bytes));
      const handling = run(decoded, call)
        .then((message) => call.respond(response.encode(message).finish()))
        .catch((error: unknown) => failRecipe(call, error));
      context.recipes.add(handling);
      context.attemptLater(call, () => handling);
    });
  };
}

/** Fails the call for an EtcdError, and does nothing if the call was cancelled. @throws any other error. */
export function failRecipe(call: Pick<UnaryCall, "fail">, error: unknown): void {
  if (error instanceof CallCancelledError) return;
  if (!(error instanceof EtcdError)) throw error;
  // In etcd, grpc-go gives a context error its code, and a shutdown closes the connection.
  const keepsCode = error.reason === "contextDeadlineExceeded" || error.reason === "stopped";
  call.fail(keepsCode ? error.code : Code.Unknown, error.message);
}
