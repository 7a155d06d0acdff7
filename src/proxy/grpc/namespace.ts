/**
 * `--namespace`: adds a prefix to the keys in requests and strips it from responses. Unlike upstream's proxy, this also
 * applies to locks and elections.
 *
 * @see etcd client/v3/namespace
 */
import { equalBytes, isOpenEnded, prefixEnd } from "../../base/bytes.ts";
import { EtcdError } from "../../wire/errors.ts";
import * as rpc from "../../wire/gen/etcdserverpb/rpc.ts";
import type { MessageFns } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { Event, KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import * as election from "../../wire/gen/v3electionpb/v3election.ts";
import * as lock from "../../wire/gen/v3lockpb/v3lock.ts";
import type { Rewrite } from "./forward.ts";
import type { KeyRange } from "./key-range.ts";

export class Namespace {
  readonly #prefix: Uint8Array;
  /** First key after the namespace. */
  readonly #end: Uint8Array;
  /** Rewrites for calls that are otherwise forwarded unchanged, by path. */
  readonly rewrites: ReadonlyMap<string, Rewrite>;

  constructor(prefix: Uint8Array) {
    this.#prefix = prefix;
    this.#end = prefixEnd(prefix);
    this.rewrites = this.#createRewrites();
  }

  key(key: Uint8Array): Uint8Array {
    return Buffer.concat([this.#prefix, key]);
  }

  /** @throws {EtcdError} `emptyKey`, because the members cannot detect an empty key once it has the prefix. */
  range<R extends KeyRange>(range: R): R {
    if (range.key.length === 0) throw new EtcdError("emptyKey");
    return { ...range, key: this.key(range.key), rangeEnd: this.#rangeEnd(range.rangeEnd) };
  }

  /** For a watch or a compare, where an empty key is valid. */
  watchRange({ key, rangeEnd }: KeyRange): KeyRange {
    return { key: this.key(key), rangeEnd: this.#rangeEnd(rangeEnd) };
  }

  put(request: rpc.PutRequest): rpc.PutRequest {
    if (request.key.length === 0) throw new EtcdError("emptyKey");
    return { ...request, key: this.key(request.key) };
  }

  event(event: Event): Event {
    const { kv, prevKv } = event;
    return {
      ...event,
      kv: kv === undefined ? undefined : this.stripped(kv),
      prevKv: prevKv === undefined ? undefined : this.stripped(prevKv),
    };
  }

  stripped(kv: KeyValue): KeyValue {
    return { ...kv, key: this.#strip(kv.key) };
  }

  /** Strips the prefix, and omits keys outside the namespace, which another client may have attached to a lease. */
  ownKeys(keys: readonly Uint8Array[]): Uint8Array[] {
    const size = this.#prefix.length;
    return keys
      .filter((key) => key.length >= size && equalBytes(key.subarray(0, size), this.#prefix))
      .map((key) => this.#strip(key));
  }

  #strip(key: Uint8Array): Uint8Array {
    return key.subarray(this.#prefix.length);
  }

  #rangeEnd(end: Uint8Array): Uint8Array {
    if (end.length === 0) return end;
    return isOpenEnded(end) ? this.#end : this.key(end);
  }

  #createRewrites(): Map<string, Rewrite> {
    const leaderKey = (leader: election.LeaderKey): election.LeaderKey => ({
      ...leader,
      name: this.key(leader.name),
      key: this.key(leader.key),
    });
    const prefixName = <Request extends { name: Uint8Array }>(request: Request): Request => ({
      ...request,
      name: this.key(request.name),
    });
    const prefixLeader = <Request extends { leader: election.LeaderKey | undefined }>(request: Request): Request =>
      request.leader === undefined ? request : { ...request, leader: leaderKey(request.leader) };
    const stripLeader = (response: election.LeaderResponse): election.LeaderResponse =>
      response.kv === undefined ? response : { ...response, kv: this.stripped(response.kv) };
    return new Map([
      [
        "/etcdserverpb.Lease/LeaseTimeToLive",
        rewriting(rpc.LeaseTimeToLiveRequest, rpc.LeaseTimeToLiveResponse, unchanged, (response) => ({
          ...response,
          keys: this.ownKeys(response.keys),
        })),
      ],
      [
        "/v3lockpb.Lock/Lock",
        rewriting(lock.LockRequest, lock.LockResponse, prefixName, (response) => ({
          ...response,
          key: this.#strip(response.key),
        })),
      ],
      [
        "/v3lockpb.Lock/Unlock",
        rewriting(
          lock.UnlockRequest,
          lock.UnlockResponse,
          (request) => ({ ...request, key: this.key(request.key) }),
          unchanged,
        ),
      ],
      [
        "/v3electionpb.Election/Campaign",
        rewriting(election.CampaignRequest, election.CampaignResponse, prefixName, (response) => ({
          ...response,
          leader:
            response.leader === undefined
              ? undefined
              : {
                  ...response.leader,
                  name: this.#strip(response.leader.name),
                  key: this.#strip(response.leader.key),
                },
        })),
      ],
      [
        "/v3electionpb.Election/Leader",
        rewriting(election.LeaderRequest, election.LeaderResponse, prefixName, stripLeader),
      ],
      [
        "/v3electionpb.Election/Observe",
        rewriting(election.LeaderRequest, election.LeaderResponse, prefixName, stripLeader),
      ],
      [
        "/v3electionpb.Election/Proclaim",
        rewriting(election.ProclaimRequest, election.ProclaimResponse, prefixLeader, unchanged),
      ],
      [
        "/v3electionpb.Election/Resign",
        rewriting(election.ResignRequest, election.ResignResponse, prefixLeader, unchanged),
      ],
    ]);
  }
}

function unchanged<Message>(message: Message): Message {
  return message;
}

function rewriting<Request, Response>(
  requestType: MessageFns<Request>,
  responseType: MessageFns<Response>,
  request: (message: Request) => Request,
  response: (message: Response) => Response,
): Rewrite {
  return {
    request: (bytes) => requestType.encode(request(requestType.decode(bytes))).finish(),
    response: (bytes) => responseType.encode(response(responseType.decode(bytes))).finish(),
  };
}
