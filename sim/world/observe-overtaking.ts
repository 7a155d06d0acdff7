/**
 * Records where one put overtakes another as it would in etcd, for `checkers/write-order.ts`:
 *
 * - The client sends calls that waited for its connection in any order. Their stream IDs show that order.
 * - A client that has used up its stream IDs opens another connection, while calls are in flight on the old one.
 * - The failpoint `afterIsMemberExist` delays one call and not the next.
 * - Without a stream, a follower forwards proposals in concurrent POST requests. Source: etcd rafthttp/pipeline.go.
 *
 * Puts are identified by their values.
 */
import { Failpoint } from "../../src/base/failpoints.ts";
import { GrpcServer } from "../../src/grpc/server.ts";
import { Http2Stream } from "../../src/http2/stream.ts";
import { Pipeline } from "../../src/peer/pipeline.ts";
import { RawNode } from "../../src/raft/raw-node.ts";
import { decodeEntryRequest } from "../../src/server/apply/entry-request.ts";
import { Consensus } from "../../src/server/consensus/consensus.ts";
import { decodePutRequest } from "../../src/wire/hot/kv-requests.ts";
import type { PutRequest } from "../../src/wire/hot/types.ts";
import { EntryType, type Message, MessageType } from "../../src/wire/raft/types.ts";
import { toText } from "../history/messages.ts";
import { pipedKeyPrefix } from "../workload/pipeliner.ts";
import { type Undo, wrap } from "./wrap.ts";

/** The last time that a put was passed to Raft. `submitted` and `received` are positions in the order of these events. */
interface Submission {
  readonly term: number;
  readonly submitted: number;
  /** The last receipt, because a former leader forwards the proposal again. */
  received?: number;
  isPosted?: boolean;
}

export class OvertakingObserver {
  /** By put: those that arrived while it slept at the failpoint. */
  readonly #arrivedDuringSleep = new Map<string, Set<string>>();
  readonly #submissions = new Map<string, Submission>();
  readonly #streams = new Map<string, Http2Stream>();

  hasOvertaken(later: string, earlier: string): boolean {
    if (this.#wereSentUnordered(later, earlier)) return true;
    if (this.#arrivedDuringSleep.get(earlier)?.has(later) === true) return true;
    const [first, second] = [this.#submissions.get(earlier), this.#submissions.get(later)];
    if (first?.received === undefined || second?.received === undefined) return false;
    const leftInOrder = first.term === second.term && first.submitted < second.submitted;
    return leftInOrder && (first.isPosted === true || second.isPosted === true) && second.received < first.received;
  }

  observe(): Undo[] {
    return [...this.#observeArrivals(), ...this.#observeForwarding()];
  }

  #wereSentUnordered(later: string, earlier: string): boolean {
    const [first, second] = [this.#streams.get(earlier), this.#streams.get(later)];
    if (first === undefined || second === undefined) return false;
    return first.session !== second.session || second.id < first.id;
  }

  #observeArrivals(): Undo[] {
    const streams = this.#streams;
    const arrivedDuringSleep = this.#arrivedDuringSleep;
    const sleeping = new Set<Set<string>>();
    let current: string | undefined;
    return [
      wrap(GrpcServer.prototype, "unary", function (this: GrpcServer, unary, path, handler) {
        if (path !== "/etcdserverpb.KV/Put") return unary.call(this, path, handler);
        unary.call(this, path, (call, bytes) => {
          current = pipedValueOf(decodePutRequest(bytes));
          if (current !== undefined && call.holder instanceof Http2Stream) streams.set(current, call.holder);
          if (current !== undefined) for (const arrived of sleeping) arrived.add(current);
          try {
            handler(call, bytes);
          } finally {
            current = undefined;
          }
        });
      }),
      wrap(Failpoint.prototype, "hold", function (this: Failpoint, hold) {
        const sleep = hold.call(this);
        if (sleep === undefined || current === undefined || this.name !== "afterIsMemberExist") return sleep;
        const arrived = new Set<string>();
        arrivedDuringSleep.set(current, arrived);
        sleeping.add(arrived);
        void sleep.then(() => sleeping.delete(arrived));
        return sleep;
      }),
    ];
  }

  #observeForwarding(): Undo[] {
    const submissions = this.#submissions;
    const submissionsIn = ({ type, term, entries }: Message): Submission[] =>
      (type === MessageType.Prop ? entries : [])
        .flatMap((entry) => (entry.type === EntryType.Normal ? pipedValuesIn(entry.data) : []))
        .flatMap((value) => submissions.get(value) ?? [])
        .filter((submission) => term === 0 || term === submission.term);
    let position = 0;
    return [
      wrap(RawNode.prototype, "proposeBatch", function (this: RawNode, proposeBatch, entries, ...rest) {
        proposeBatch.call(this, entries, ...rest);
        for (const value of entries.flatMap(pipedValuesIn))
          submissions.set(value, { term: this.term, submitted: position++ });
      }),
      wrap(Pipeline.prototype, "push", function (this: Pipeline, push, message) {
        for (const submission of submissionsIn(message)) submission.isPosted = true;
        return push.call(this, message);
      }),
      wrap(Consensus.prototype, "receive", function (this: Consensus, receive, message) {
        for (const submission of submissionsIn(message)) submission.received = position++;
        return receive.call(this, message);
      }),
    ];
  }
}

function pipedValueOf({ key, value }: PutRequest): string | undefined {
  return toText(key).startsWith(pipedKeyPrefix) ? toText(value) : undefined;
}

function pipedValuesIn(entry: Uint8Array): string[] {
  const request = decodeEntryRequest(entry);
  const value = request.kind === "put" ? pipedValueOf(request.put) : undefined;
  return value === undefined ? [] : [value];
}
