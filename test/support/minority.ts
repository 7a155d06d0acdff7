/** Records how a member without a quorum responds to probes and clients, so that quorate and upstream can be compared. */
import { messageOf } from "../../src/base/errors.ts";
import { methods } from "../../src/client/methods.ts";
import type { Client, MessageStream } from "../../src/client/tools/client.ts";
import { WatchCreateRequest, type WatchRequest, type WatchResponse } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { bytes, connect, put, withClient } from "./client.ts";
import { type ClusterMember, eventually, TestCluster } from "./cluster.ts";

export interface HttpResult {
  readonly status: number;
  readonly body: string;
}

/** Fetches an HTTP path. The lines are sorted, because upstream lists its checks in random order. */
export async function fetchSorted(member: ClusterMember, path: string): Promise<HttpResult> {
  const response = await fetch(member.endpoint + path);
  const lines = (await response.text()).trim().split("\n");
  return { status: response.status, body: lines.sort().join("\n") };
}

const healthPaths = [
  "/health",
  "/health?serializable=true",
  "/livez",
  "/livez?verbose",
  "/readyz",
  "/readyz/non_learner",
];

/** Records the health endpoints before and after quorum loss, the status, and the outcome of calls and streams. */
export async function observeMinority(commands: readonly (string | undefined)[]): Promise<Record<string, unknown>> {
  const cluster = await TestCluster.bootstrap(commands);
  try {
    const [alone, ...others] = cluster.members;
    await withClient(alone.endpoint, (client) => put(client, "k", "v"));
    const healthy = await healthResponses(alone);
    const client = connect(alone.endpoint);
    try {
      const guarded = await WatchStream.open(client, true);
      const unguarded = await WatchStream.open(client, false);
      for (const other of others) await other.kill();
      const ended = await outcome(guarded.next());
      await eventually("the leader is lost", async () => {
        if ((await alone.status()).leaderId !== 0n) throw new Error("the member still has a leader");
      });
      const { header, leader, errors, raftIndex } = await client.call(methods.status, {});
      const key = bytes("k");
      return {
        healthy,
        alone: await healthResponses(alone),
        status: { hasHeader: header?.memberId !== 0n, leader, errors, hasIndex: raftIndex > 0n },
        guardedStream: ended,
        guardedWrite: await outcome(client.call(methods.put, { key, value: key }, { requireLeader: true })),
        localRead: await outcome(client.call(methods.range, { key, serializable: true })),
        guardedWatch: await outcome(WatchStream.open(client, true)),
        // The stream without requireLeader must still be open after another round trip to the member.
        otherStream: await Promise.race([outcome(unguarded.next()), fetchSorted(alone, "/version").then(() => "open")]),
      };
    } finally {
      client.close();
    }
  } finally {
    await cluster.close();
  }
}

async function healthResponses(member: ClusterMember): Promise<Record<string, HttpResult>> {
  const responses: Record<string, HttpResult> = {};
  for (const path of healthPaths) responses[path] = await fetchSorted(member, path);
  return responses;
}

/** A watch on its own stream, read one response at a time. */
class WatchStream {
  readonly #responses: AsyncIterator<WatchResponse>;

  private constructor(stream: MessageStream<WatchRequest, WatchResponse>) {
    this.#responses = stream[Symbol.asyncIterator]();
  }

  /** Rejects with a `ClientError` if the server rejects the stream or the watch. */
  static async open(client: Client, requireLeader: boolean): Promise<WatchStream> {
    const stream = await client.open(methods.watch, { requireLeader });
    const opened = new WatchStream(stream);
    await stream.send({ createRequest: WatchCreateRequest.create({ key: bytes("k") }) });
    await opened.next();
    return opened;
  }

  async next(): Promise<string> {
    const { done } = await this.#responses.next();
    return done === true ? "ended" : "response";
  }
}

function outcome(promise: Promise<unknown>): Promise<string> {
  return promise.then(
    (value) => (typeof value === "string" ? value : "answered"),
    (error: unknown) => messageOf(error),
  );
}
