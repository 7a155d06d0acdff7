/** Receives the requests on a stream, because a trace has a span for each of them and not only for the call. */
import type { StreamCall } from "../../grpc/calls.ts";
import type { WatchCreateRequest } from "../../wire/gen/etcdserverpb/rpc.ts";

/** Ends a span. Those still open when their call is over end with it. */
export type EndSpan = () => void;

/** Both give undefined for a call whose trace is not kept. */
export interface StreamTracer {
  /** @param key - that is watched; `request.key` may be empty. */
  watch(call: StreamCall, key: Uint8Array, request: WatchCreateRequest): EndSpan | undefined;
  renewal(call: StreamCall, leaseId: bigint): EndSpan | undefined;
}
