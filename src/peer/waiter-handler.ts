/**
 * `POST /quorate/waiter` on the peer port, a quorate extension. It asks the leader to delete the key of a failed Lock or Campaign
 * call, unless an entry after `index` may be a retry's.
 */
import { asObject, asString } from "../membership/json.ts";
import { formatId } from "../membership/member.ts";
import { clusterIdMismatchText } from "./peer-headers.ts";
import { onlyMethod, type PeerServer, readWholeBody, respondError } from "./server.ts";

export const waiterPath = "/quorate/waiter";

/**
 * `done`: the key is gone, or a repetition would fail too. `again`: the sender must catch up and decide again.
 * `unavailable`: the leader cannot search its log that far. An unreachable leader counts as that. `unsupported`: it lacks this route.
 */
export const waiterStatuses = { done: 200, unsupported: 404, again: 409, unavailable: 503 } as const;
export type WaiterOutcome = keyof typeof waiterStatuses;

export interface WaiterRequest {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly caller: { readonly username: string; readonly revision: number };
  /** The sender's applied index. */
  readonly index: number;
  /** The call has just failed, so the leader has probably not compacted the join of a retry. */
  readonly isRecent: boolean;
}

export interface WaiterHandlerParts {
  readonly clusterId: bigint;
  readonly bodyBytesMax: number;
  readonly decide: (request: WaiterRequest) => Promise<WaiterOutcome>;
}

export function registerWaiterHandler(
  server: PeerServer,
  { clusterId, bodyBytesMax, decide }: WaiterHandlerParts,
): void {
  server.route(waiterPath, (exchange) => {
    if (!onlyMethod(exchange, "POST")) return;
    if (exchange.field("x-etcd-cluster-id") !== formatId(clusterId))
      return respondError(exchange, 412, clusterIdMismatchText);
    readWholeBody(exchange, bodyBytesMax, (body, isTooLarge) => {
      if (isTooLarge) return respondError(exchange, 413, "request body too large");
      const request = body && decodeWaiterRequest(body);
      if (request === undefined) return respondError(exchange, 400, "error unmarshalling request");
      void decide(request).then((outcome) => exchange.respond(waiterStatuses[outcome], [], Buffer.from(outcome)));
    });
  });
}

export function encodeWaiterRequest({ key, caller, ...rest }: WaiterRequest): Uint8Array {
  const identity = { username: caller.username, authRevision: caller.revision };
  return Buffer.from(JSON.stringify({ key: Buffer.from(key).toString("base64"), ...rest, ...identity }));
}

function decodeWaiterRequest(body: Uint8Array): WaiterRequest | undefined {
  try {
    const fields = asObject(JSON.parse(Buffer.from(body).toString()));
    const { createRevision, index, authRevision } = fields;
    const key = Buffer.from(asString(fields["key"]), "base64");
    if (key.length === 0 || !isCount(createRevision) || !isCount(index) || !isCount(authRevision)) return undefined;
    const caller = { username: asString(fields["username"]), revision: authRevision };
    return { key, createRevision, index, caller, isRecent: fields["isRecent"] === true };
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    return undefined;
  }
}

function isCount(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
}
