/** Receives the requests on a stream, because a trace has a span for each of them and not only for the call. */
import type { StreamCall } from "../../grpc/calls.ts";
import type { WatchCreateRequest } from "../../wire/gen/etcdserverpb/rpc.ts";

/** Ends a span. Spans that are still open end with their call. */
export type EndSpan = () => void;

/** Both methods return undefined if the call is not sampled. */
export interface StreamTracer {
  /** @param key - the watched key; `request.key` may be empty. */
  watch(call: StreamCall, key: Uint8Array, request: WatchCreateRequest): EndSpan | undefined;
  renewal(call: StreamCall, leaseId: bigint): EndSpan | undefined;
}
