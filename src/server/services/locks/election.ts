/** `v3electionpb.Election`: the leader is the first candidate in the wait queue, and its value is what it proclaims. */
import { equalBytes } from "../../../base/bytes.ts";
import type { StreamCall, UnaryCall } from "../../../grpc/calls.ts";
import type { WatchHub } from "../../../mvcc/watch/watch-hub.ts";
import { EtcdError } from "../../../wire/errors.ts";
import {
  CampaignRequest,
  CampaignResponse,
  LeaderRequest,
  LeaderResponse,
  ProclaimRequest,
  ProclaimResponse,
  ResignRequest,
  ResignResponse,
  type LeaderKey,
} from "../../../wire/gen/v3electionpb/v3election.ts";
import type { KeyValue } from "../../../wire/hot/types.ts";
import { saturate } from "../../../wire/hot/words.ts";
import { decodeRequest } from "../../../wire/wire-error.ts";
import { createRevisionIs, deleteIfCreatedAt } from "../../contract/waiter-keys.ts";
import type { AbandonedKeys } from "./abandoned-keys.ts";
import { LocalClient, put } from "./local-client.ts";
import { failRecipe, recipeHandler } from "./concurrency-handler.ts";
import { ElectionObserver } from "./election-observer.ts";
import type { ServiceContext } from "../service-context.ts";
import type { MethodRegistry } from "../token-gate.ts";
import { acquire, firstOf, queuePrefix, type Waiter } from "./wait-queue.ts";

const sessionTtlSeconds = 60;

export class ElectionService {
  readonly #context: ServiceContext;
  readonly #hub: WatchHub;
  readonly #keys: AbandonedKeys;

  constructor(context: ServiceContext, hub: WatchHub, keys: AbandonedKeys) {
    this.#context = context;
    this.#hub = hub;
    this.#keys = keys;
  }

  register(server: MethodRegistry): void {
    const context = this.#context;
    const path = (method: string): string => `/v3electionpb.Election/${method}`;
    server.unary(
      path("Campaign"),
      recipeHandler(context, CampaignRequest, CampaignResponse, (request, call) => this.#campaign(request, call)),
    );
    server.unary(
      path("Proclaim"),
      recipeHandler(context, ProclaimRequest, ProclaimResponse, (request, call) => this.#proclaim(request, call)),
    );
    server.unary(
      path("Leader"),
      recipeHandler(context, LeaderRequest, LeaderResponse, (request, call) => this.#leader(request, call)),
    );
    server.unary(
      path("Resign"),
      recipeHandler(context, ResignRequest, ResignResponse, (request, call) => this.#resign(request, call)),
    );
    server.serverStream(path("Observe"), (call, bytes) => {
      if (!context.admit(call, "stream")) return;
      context.attempt(call, () => {
        const { name } = decodeRequest((input: Uint8Array) => LeaderRequest.decode(input), bytes);
        context.attemptLater(call, () => this.#observe(queuePrefix(name), call));
      });
    });
  }

  #clientOf(call: UnaryCall | StreamCall): LocalClient {
    return new LocalClient(this.#context, this.#hub, call);
  }

  async #campaign(request: CampaignRequest, call: UnaryCall): Promise<CampaignResponse> {
    const client = this.#clientOf(call);
    const prefix = queuePrefix(request.name);
    const { name, value } = request;
    const lease = request.lease === 0n ? await client.grant(sessionTtlSeconds) : request.lease;
    const leaderOf = ({ key, createRevision }: Waiter): LeaderKey => ({
      name,
      key,
      rev: BigInt(createRevision),
      lease,
    });
    let header: CampaignResponse["header"];
    const onJoined = async (waiter: Waiter, onSubmitted: (requestId: bigint) => void): Promise<void> => {
      // As in etcd, the header is from the time of joining, however long the wait.
      header = this.#context.coldHeader(waiter.revision);
      if (waiter.existing !== undefined && !equalBytes(waiter.existing.value, value))
        await this.#proclaimAs(client, leaderOf(waiter), value, onSubmitted);
    };
    const acquisition = { call, client, prefix, lease, value, isRechecked: false, onJoined };
    const { waiter, revision } = await acquire(this.#keys, acquisition);
    if (revision === undefined) throw new EtcdError("electionNotLeader");
    return { header, leader: leaderOf(waiter) };
  }

  async #proclaim({ leader, value }: ProclaimRequest, call: UnaryCall): Promise<ProclaimResponse> {
    if (leader === undefined) throw new EtcdError("electionMissingLeader");
    const client = this.#clientOf(call);
    // Without a lease, the key would outlive its leader.
    const lease = leader.lease === 0n ? await client.grant(sessionTtlSeconds) : leader.lease;
    const revision = await this.#proclaimAs(client, { ...leader, lease }, value);
    return { header: this.#context.coldHeader(revision) };
  }

  async #proclaimAs(
    client: LocalClient,
    { key, rev, lease }: LeaderKey,
    value: Uint8Array,
    onSubmitted?: (requestId: bigint) => void,
  ): Promise<number> {
    const txn = { compare: [createRevisionIs(key, saturate(rev))], success: [put(key, value, lease)], failure: [] };
    const { succeeded, revision } = await client.txn(txn, onSubmitted);
    if (!succeeded) throw new EtcdError("electionNotLeader");
    return revision;
  }

  async #leader({ name }: LeaderRequest, call: UnaryCall): Promise<LeaderResponse> {
    const { kvs, revision } = await this.#clientOf(call).range(firstOf(queuePrefix(name)));
    if (kvs.length === 0) throw new EtcdError("electionNoLeader");
    return { header: this.#context.coldHeader(revision), kv: toMessage(kvs[0]) };
  }

  async #resign({ leader }: ResignRequest, call: UnaryCall): Promise<ResignResponse> {
    if (leader === undefined) throw new EtcdError("electionMissingLeader");
    const { revision } = await this.#clientOf(call).release(deleteIfCreatedAt(leader.key, saturate(leader.rev)));
    return { header: this.#context.coldHeader(revision) };
  }

  /** Streams the current leader, or the first to be elected, and then every change of leader or value. */
  async #observe(prefix: Uint8Array, call: StreamCall): Promise<void> {
    const client = this.#clientOf(call);
    try {
      await new ElectionObserver(this.#context, this.#hub, call).run(prefix, async () => {
        const { kvs, revision } = await client.range(firstOf(prefix));
        return { kv: kvs.length === 0 ? undefined : toMessage(kvs[0]), revision };
      });
    } catch (error) {
      failRecipe(call, error);
    }
  }
}

function toMessage(kv: KeyValue): LeaderResponse["kv"] {
  return {
    key: kv.key,
    createRevision: BigInt(kv.createRevision),
    modRevision: BigInt(kv.modRevision),
    version: BigInt(kv.version),
    value: kv.value,
    lease: kv.lease,
  };
}
