/** Handlers that forward a call, unchanged or through a {@link Rewrite}. */
import { messageOf } from "../../base/errors.ts";
import { InvariantError } from "../../base/assert.ts";
import { copyBytes } from "../../base/bytes.ts";
import { ClientError } from "../../client/client-error.ts";
import type { ServerStreamHandler, StreamCall, UnaryCall, UnaryHandler } from "../../grpc/calls.ts";
import { GrpcError } from "../../grpc/status.ts";
import { Code, EtcdError } from "../../wire/errors.ts";
import { callerOf, type Caller, type Upstream } from "./upstream.ts";

/**
 * Transforms forwarded messages. Takes and returns owned bytes. `request` throws an {@link EtcdError} to reject the
 * call.
 */
export interface Rewrite {
  request(bytes: Uint8Array): Uint8Array;
  response(bytes: Uint8Array): Uint8Array;
}

export function forwardUnary(upstream: Upstream, path: string, rewrite?: Rewrite): UnaryHandler {
  return asyncUnaryHandler(async (request, caller) => {
    const response = await upstream.unary(path, rewrite === undefined ? request : rewrite.request(request), caller);
    return rewrite === undefined ? response : rewrite.response(response);
  });
}

/** Adapts an async function to a unary handler. @param handle - receives owned bytes. */
export function asyncUnaryHandler(handle: (request: Uint8Array, caller: Caller) => Promise<Uint8Array>): UnaryHandler {
  return (call, request) => {
    const cancellation = new AbortController();
    call.onCancel(() => cancellation.abort());
    handle(copyBytes(request), callerOf(call, cancellation.signal)).then(
      (response) => call.respond(response),
      (error: unknown) => failCall(call, error),
    );
  };
}

export function forwardStream(upstream: Upstream, path: string, rewrite?: Rewrite): ServerStreamHandler {
  return (call, request) => {
    const cancellation = new AbortController();
    call.onClose(() => cancellation.abort());
    const caller = callerOf(call, cancellation.signal);
    void relay(upstream, path, { call, request, caller, rewrite });
  };
}

interface Relay {
  readonly call: StreamCall;
  readonly request: Uint8Array;
  readonly caller: Caller;
  readonly rewrite: Rewrite | undefined;
}

async function relay(upstream: Upstream, path: string, { call, request, caller, rewrite }: Relay): Promise<void> {
  let resume: (() => void) | undefined;
  const onWritable = (): void => resume?.();
  call.onDrain(onWritable);
  call.onClose(onWritable);
  try {
    const stream = await upstream.stream(path, caller);
    stream.onBacklog = (change) => call.hold(change);
    await stream.send(rewrite === undefined ? request : rewrite.request(request));
    stream.halfClose();
    for await (const message of stream) {
      const isFull = !call.send(rewrite === undefined ? message : rewrite.response(message));
      if (isFull && !call.cancelled) await new Promise<void>((resolve) => (resume = resolve));
    }
    call.end();
  } catch (error) {
    failCall(call, error);
  }
}

/** Fails a call with a member's status or the proxy's own error. @throws {InvariantError} unchanged. */
export function failCall(call: Pick<UnaryCall | StreamCall, "fail">, error: unknown): void {
  const { code, message } = error instanceof EtcdError ? error : grpcErrorOf(error);
  call.fail(code, message);
}

/**
 * Converts an error to a gRPC status. Unknown errors come from malformed member responses.
 *
 * @throws {InvariantError} unchanged, because it is a bug.
 */
export function grpcErrorOf(error: unknown): GrpcError {
  if (error instanceof GrpcError) return error;
  if (error instanceof ClientError && error.cause !== undefined) return grpcErrorOf(error.cause);
  if (error instanceof InvariantError) throw error;
  const text = messageOf(error);
  return new GrpcError(Code.Internal, `cannot parse a member's response: ${text}`, { cause: error });
}
