/** Watches and leases on streams that are delayed, lost, rejected or closed, against a scripted member in virtual time. */
import { beforeEach, expect, test } from "vitest";
import type { StreamCall } from "../../grpc/calls.ts";
import { GrpcServer } from "../../grpc/server.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { Scheduler, VirtualClock, VirtualInternet } from "../../platform/virtual/index.ts";
import { Code, reasons, statusText } from "../../wire/errors.ts";
import {
  AuthenticateResponse,
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  type ResponseHeader,
  WatchRequest,
  WatchResponse,
} from "../../wire/gen/etcdserverpb/rpc.ts";
import type { Event } from "../../wire/gen/mvccpb/kv.ts";
import { Client, type Credentials, type Fields } from "./client.ts";
import { LeaseKeeper } from "./lease-keeper.ts";
import { methods } from "../methods.ts";
import { Watches, type WatchesOptions, type WatchHandlers } from "./watches.ts";

let scheduler: Scheduler;
let internet: VirtualInternet;
let server: GrpcServer;
/** What the member received on watch streams, in order: `create k`, `cancel 1`, `progress`, `closed`. */
let memberLog: string[];

beforeEach(async () => {
  scheduler = new Scheduler();
  internet = new VirtualInternet();
  memberLog = [];
  const clock = new VirtualClock(scheduler);
  server = new GrpcServer({ clock });
  await internet
    .join("member", clock)
    .listen({ host: "member", port: 2379 }, (connection) => server.handleConnection(connection));
});

function connect(credentials?: Credentials): Client {
  const clock = new VirtualClock(scheduler);
  return new Client({
    network: internet.join("client", clock),
    clock,
    random: { float: () => 0.5 },
    log: createStderrLogger("fatal"),
    endpoints: ["member:2379"],
    dialTimeoutMs: 2_000,
    keepaliveTimeMs: 0,
    keepaliveTimeoutMs: 0,
    maxSendBytes: 0,
    maxReceiveBytes: 0,
    credentials,
  });
}

const header = (revision: bigint): ResponseHeader => ({ clusterId: 1n, memberId: 1n, revision, raftTerm: 1n });
const key = (text: string): Uint8Array => Buffer.from(text);
const event = (name: string, modRevision: bigint): Event => ({
  type: 0,
  kv: { key: key(name), createRevision: 1n, modRevision, version: 1n, value: key("v"), lease: 0n },
  prevKv: undefined,
});

/** One watch stream as the member sees it. */
interface MemberStream {
  readonly call: StreamCall;
  readonly number: number;
  send(response: Fields<WatchResponse>): void;
}

/** Serves watches. `onCreate` receives each create request with its watch ID, which is unique across streams. */
function serveWatches(
  onCreate: (stream: MemberStream, name: string, watchId: bigint, startRevision: bigint) => void,
): void {
  let streams = 0;
  let watches = 0n;
  server.bidi(methods.watch.path, (call) => {
    const stream: MemberStream = {
      call,
      number: ++streams,
      send: (response) =>
        void call.send(WatchResponse.encode({ ...WatchResponse.create(), header: header(10n), ...response }).finish()),
    };
    call.onClose(() => memberLog.push("closed"));
    call.onMessage((bytes) => {
      const { createRequest, cancelRequest, progressRequest } = WatchRequest.decode(bytes);
      if (createRequest !== undefined) {
        const name = Buffer.from(createRequest.key).toString();
        memberLog.push(`create ${name} ${createRequest.startRevision}`);
        onCreate(stream, name, ++watches, createRequest.startRevision);
      } else if (cancelRequest !== undefined) memberLog.push(`cancel ${cancelRequest.watchId}`);
      else if (progressRequest !== undefined) {
        memberLog.push("progress");
        stream.send({ watchId: -1n });
      }
    });
  });
}

const created = (stream: MemberStream, _name: string, watchId: bigint): void => stream.send({ created: true, watchId });

/** Records what one watch receives: event revisions, `progress R`, `cancelled`, and the reason for closing. */
function recorder(): { readonly seen: string[]; readonly handlers: WatchHandlers } {
  const seen: string[] = [];
  return {
    seen,
    handlers: {
      response({ events, canceled, header: head }) {
        if (canceled) seen.push("cancelled");
        else if (events.length === 0) seen.push(`progress ${head?.revision}`);
        else seen.push(...events.map(({ kv }) => `${Buffer.from(kv?.key ?? []).toString()}@${kv?.modRevision}`));
      },
      closed: (error) => void seen.push(`closed: ${error?.message ?? "by the client"}`),
    },
  };
}

function watch(watcher: Watches, name: string, startRevision = 0n) {
  const { seen, handlers } = recorder();
  return { seen, ...watcher.watch({ key: key(name), startRevision }, handlers) };
}

test("closing the watches before their stream is open creates no watch on the member", async () => {
  serveWatches(created);
  const watcher = new Watches(connect());
  const { seen } = watch(watcher, "k");
  watcher.close();
  await scheduler.runFor(1_000);
  expect(memberLog.filter((request) => request !== "closed")).toEqual([]);
  expect(seen).toEqual([]);
});

test("a lease keeper that is stopped before its stream is open sends no renewal", async () => {
  let renewals = 0;
  server.bidi(methods.leaseKeepAlive.path, (call) => {
    call.onMessage((bytes) => {
      renewals++;
      const { ID } = LeaseKeepAliveRequest.decode(bytes);
      call.send(LeaseKeepAliveResponse.encode({ header: undefined, ID, TTL: 3n }).finish());
    });
  });
  const client = connect();
  let ended = 0;
  const startKeeper = () => LeaseKeeper.start(client, 7n, { response: () => undefined, ended: () => void ended++ });
  startKeeper().stop();
  await scheduler.runFor(10_000);
  expect([renewals, ended]).toEqual([0, 1]);
  const keeper = startKeeper();
  await scheduler.runFor(3_500);
  keeper.stop();
  await scheduler.runFor(10_000);
  expect([renewals, ended]).toEqual([4, 2]);
});

test("a renewal without a response is resent, and the lease ends after its TTL if none arrives", async () => {
  let requests = 0;
  server.bidi(methods.leaseKeepAlive.path, (call) => {
    call.onMessage(() => {
      requests++;
      if (requests === 2) call.send(LeaseKeepAliveResponse.encode({ header: undefined, ID: 7n, TTL: 4n }).finish());
    });
  });
  const client = connect();
  const start = scheduler.nowMs;
  await scheduler.run(
    new Promise<void>((resolve) => void LeaseKeeper.start(client, 7n, { response: () => undefined, ended: resolve })),
  );
  expect(requests).toBeGreaterThan(3);
  expect(scheduler.nowMs - start).toBeGreaterThan(4_000);
  expect(scheduler.nowMs - start).toBeLessThan(5_000);
});

test("the created response of a cancelled watch is not attributed to the next watch", async () => {
  serveWatches((stream, name, watchId) => {
    stream.send({ created: true, watchId });
    stream.send({ watchId, events: [event(name, 11n)] });
  });
  const watcher = new Watches(connect());
  watch(watcher, "ready");
  await scheduler.runFor(100);
  const first = watch(watcher, "first");
  first.cancel();
  const second = watch(watcher, "second");
  await scheduler.runFor(1_000);
  expect(first.seen).toEqual(["closed: by the client"]);
  expect(second.seen).toEqual(["second@11"]);
  expect(memberLog).toEqual(["create ready 0", "create first 0", "cancel 2", "create second 0"]);
});

test("a watch added from another watch's callback is created only once", async () => {
  serveWatches((stream, name, watchId) => {
    if (name === "refused") stream.send({ created: true, canceled: true, watchId: -1n, cancelReason: "no" });
    else stream.send({ created: true, watchId });
  });
  const watcher = new Watches(connect());
  watcher.watch({ key: key("refused") }, { response: () => undefined, closed: () => void watch(watcher, "again") });
  await scheduler.runFor(1_000);
  expect(memberLog).toEqual(["create refused 0", "create again 0"]);
});

test("progress requested immediately after adding watches is delivered to all of them", async () => {
  serveWatches(created);
  const watcher = new Watches(connect());
  const watches = [watch(watcher, "a"), watch(watcher, "b")];
  await watcher.requestProgress();
  await scheduler.runFor(1_000);
  expect(memberLog).toEqual(["create a 0", "create b 0", "progress"]);
  for (const { seen } of watches) expect(seen).toEqual(["progress 10"]);
});

test.each<[string, WatchesOptions, readonly string[]]>([
  ["ends with endsWithoutLeader", { endsWithoutLeader: true }, ["cancelled", "closed: etcdserver: no leader"]],
  ["otherwise resumes after the election", {}, ["k@12"]],
])("a watch on a member without a leader %s", async (_, options, expected) => {
  const leaderAt = scheduler.nowMs + 3_000;
  serveWatches((stream, name, watchId) => {
    if (scheduler.nowMs < leaderAt) {
      stream.call.fail(Code.Unavailable, reasons.noLeader.message);
      return;
    }
    stream.send({ created: true, watchId });
    stream.send({ watchId, events: [event(name, 12n)] });
  });
  const { seen } = watch(new Watches(connect(), options), "k");
  await scheduler.runFor(6_000);
  expect(seen).toEqual(expected);
});

test("after a lost stream, a watch waits for an election for a limited time", async () => {
  let streams = 0;
  let elected = false;
  serveWatches((stream, _name, watchId) => {
    streams++;
    if (streams > 1 && !elected) stream.call.fail(Code.Unavailable, reasons.noLeader.message);
    else stream.send({ created: true, watchId });
    if (elected || streams === 1) {
      elected = false;
      new VirtualClock(scheduler).setTimer(() => stream.call.fail(Code.Unavailable, "connection lost"), 1_000);
    }
  });
  const { seen } = watch(new Watches(connect(), { endsWithoutLeader: true }), "k");
  await scheduler.runFor(3_000);
  expect(seen).toEqual([]);
  elected = true;
  await scheduler.runFor(3_000);
  expect(seen).toEqual([]);
  await scheduler.runFor(20_000);
  expect(seen).toEqual(["cancelled", "closed: etcdserver: no leader"]);
});

test("a revision is delivered completely and once if the stream is lost between its fragments", async () => {
  serveWatches((stream, _name, watchId) => {
    stream.send({ created: true, watchId });
    stream.send({ watchId, fragment: true, events: [event("a", 11n)] });
    if (stream.number === 1) stream.call.fail(Code.Unavailable, "connection lost");
    else stream.send({ watchId, events: [event("b", 11n)] });
  });
  const { seen } = watch(new Watches(connect()), "k");
  await scheduler.runFor(1_000);
  expect(seen).toEqual(["a@11", "b@11"]);
  expect(memberLog).toContain("create k 11");
});

test("a watch whose resume revision was compacted ends with the compaction error", async () => {
  serveWatches((stream, name, watchId) => {
    stream.send({ created: true, watchId });
    if (stream.number === 1) {
      stream.send({ watchId, events: [event(name, 11n)] });
      stream.call.fail(Code.Unavailable, "connection lost");
    } else stream.send({ watchId, canceled: true, compactRevision: 20n });
  });
  const { seen } = watch(new Watches(connect()), "k", 5n);
  await scheduler.runFor(1_000);
  expect(seen).toEqual(["k@11", "cancelled", "closed: etcdserver: mvcc: required revision has been compacted"]);
  expect(memberLog).toContain("create k 12");
});

/** Issues a new token for each request, after a delay. `used` records the token of every watch stream. */
function serveTokens(used: (string | undefined)[]): { readonly issued: () => number } {
  let issued = 0;
  server.unary(methods.authenticate.path, (call) => {
    const token = `token-${++issued}`;
    const respond = (): void => call.respond(AuthenticateResponse.encode({ header: undefined, token }).finish());
    new VirtualClock(scheduler).setTimer(respond, 50);
  });
  serveWatches((stream, _name, watchId) => {
    used.push(stream.call.metadata("token"));
    // The auth revision changed just before the second stream created its watches.
    const isStale = stream.number === 2;
    const cancelReason = statusText(reasons.authOldRevision.code, reasons.authOldRevision.message);
    stream.send(isStale ? { created: true, canceled: true, watchId: -1n, cancelReason } : { created: true, watchId });
    if (stream.number === 1) stream.call.fail(Code.Unavailable, "connection lost");
  });
  return { issued: () => issued };
}

test("each stream gets a new token, and a stream whose token is stale is reopened", async () => {
  const used: (string | undefined)[] = [];
  serveTokens(used);
  const client = connect({ user: "root", password: "pw" });
  await scheduler.run(client.authenticate(2_000));
  const { seen } = watch(new Watches(client), "k");
  await scheduler.runFor(2_000);
  expect(used).toEqual(["token-2", "token-3", "token-4"]);
  expect(seen).toEqual([]);
});

test("streams that are opened concurrently share one token request", async () => {
  const { issued } = serveTokens([]);
  const client = connect({ user: "root", password: "pw" });
  const streams = Array.from({ length: 20 }, () => client.open(methods.watch));
  await scheduler.run(Promise.all(streams));
  expect(issued()).toBe(1);
});
