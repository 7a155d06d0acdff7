/** A gRPC server that overwrites each borrowed message when its handler returns, to expose a handler that keeps a view. */
import { copyBytes } from "../../src/base/bytes.ts";
import type { BidiHandler, UnaryHandler } from "../../src/grpc/calls.ts";
import { GrpcServer } from "../../src/grpc/server.ts";

export class OverwritingServer extends GrpcServer {
  override unary(path: string, handler: UnaryHandler): void {
    super.unary(path, (call, request) => lend(request, (bytes) => handler(call, bytes)));
  }

  override bidi(path: string, handler: BidiHandler): void {
    super.bidi(path, (call) => {
      const onMessage = call.onMessage.bind(call);
      call.onMessage = (callback) => onMessage((message) => lend(message, callback));
      handler(call);
    });
  }
}

/** Lends a `Buffer`, whose `slice` is a view and not a copy. */
function lend(message: Uint8Array, use: (bytes: Uint8Array) => void): void {
  const bytes = Buffer.from(copyBytes(message).buffer);
  use(bytes);
  bytes.fill(0xee);
}
