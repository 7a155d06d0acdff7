/** Resets, restarting proxies and half-open streams between members. In virtual time. */
import { expect, test } from "vitest";
import { PutRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { get, put } from "../support/member.ts";
import { outcomeOf } from "../support/served-cluster.ts";
import { VirtualCluster } from "../support/virtual-cluster.ts";
import { VirtualPeerPorts } from "../support/virtual-peer-ports.ts";

async function startCluster(roundTripMs: number) {
  const cluster = await VirtualCluster.bootstrap(3);
  const ports = await VirtualPeerPorts.observe(cluster);
  cluster.internet.delayMs = roundTripMs / 2;
  await cluster.scheduler.runFor(1_000);
  const leader = await cluster.leader();
  const follower = cluster.members.find((member) => member !== leader)!;
  return { cluster, ports, leader, follower, scheduler: cluster.scheduler, term: leader.member.raft.term };
}

test.each([80, 250])("a reset of all connections costs no election at a round trip of %i ms", async (roundTripMs) => {
  const { cluster, ports, leader, scheduler, term } = await startCluster(roundTripMs);
  ports.reset(cluster.members);
  await scheduler.runFor(1);
  void put(leader.member, "key", "value");
  await scheduler.runFor(4.5 * roundTripMs);
  expect(get(leader.member, "key")).toBe("value");
  await scheduler.runFor(3_000);
  expect(leader.member.raft.term).toBe(term);
});

const restarts = (["leader", "follower"] as const).flatMap((role) =>
  [100, 700, 3_000].map((ms) => [role, ms] as const),
);

test.each(restarts)("no write fails or stalls while the %s's peer URL refuses for %i ms", async (role, downMs) => {
  const started = await startCluster(10);
  const { ports, leader, follower, scheduler, term } = started;
  const { clock } = follower.platform;
  const durationsMs: Promise<number>[] = [];
  const outcomes = new Set<string>();
  const writer = clock.setTicker(() => {
    const startedMs = clock.monotonic();
    const outcome = outcomeOf(put(follower.member, "key", "value")).then((text) => outcomes.add(text));
    durationsMs.push(outcome.then(() => clock.monotonic() - startedMs));
  }, 20);
  await ports.restart(started[role], downMs);
  await scheduler.runFor(500);
  writer.cancel();
  expect(Math.max(...(await scheduler.run(Promise.all(durationsMs))))).toBeLessThan(300);
  expect([[...outcomes], leader.member.raft.term]).toEqual([["ok"], term]);
});

test("an idle follower keeps its leader while the follower's peer URL refuses", async () => {
  const { ports, follower, scheduler } = await startCluster(1);
  // Between two heartbeats, no response is in flight.
  await scheduler.runFor(50);
  follower.lines.length = 0;
  await ports.restart(follower, 3_000);
  expect([follower.hasLogged("lost TCP streaming"), follower.hasLogged("lost leader")]).toEqual([true, false]);
});

test.each([100, 10_000])("a standby with other advertised URLs takes over %i ms after a power failure", async (ms) => {
  const { cluster, ports, leader, follower, scheduler } = await startCluster(1);
  const dead = ports.connections.filter(({ host, peer }) => host === follower.host || peer?.host === follower.host);
  ports.hangs = (_text, sender) => dead.includes(sender);
  cluster.crash(follower);
  await scheduler.runFor(ms);
  await cluster.run(put(leader.member, "key", "value"));
  // A starting process listens before it dials.
  cluster.internet.link(follower.host, leader.host).dials = "refused";
  await cluster.run(cluster.start(follower, { initialAdvertisePeerUrls: ["http://localhost:2380"] }));
  await scheduler.runFor(300);
  cluster.internet.healAll();
  await scheduler.runFor(7_000);
  expect([get(follower.member, "key"), leader.hasLogged("rejected a second process")]).toEqual(["value", false]);
});

test.each(["/quorate/history", "/members"])("one hung request for %s delays a write by under 700 ms", async (path) => {
  const { ports, leader, follower, scheduler } = await startCluster(1);
  let hung: unknown;
  ports.hangs = (text, sender) => {
    const isToFollower = sender.host === leader.host && sender.peer?.host === follower.host;
    if (isToFollower && text.startsWith(`GET ${path}`)) hung ??= sender;
    return sender === hung;
  };
  ports.reset([leader]);
  await scheduler.runFor(20);
  void put(leader.member, "key", "value");
  await scheduler.runFor(700);
  expect([hung !== undefined, get(follower.member, "key")]).toEqual([true, "value"]);
});

test.each(["its responses", "all messages"])(
  "a peer redials after a reset, but not forever, if %s lack its URLs",
  async (lacking) => {
    const { cluster, ports, leader, follower, scheduler } = await startCluster(1);
    const add = cluster.internet.add.bind(cluster.internet);
    let redials = 0;
    cluster.internet.add = (connection) => {
      add(connection);
      const write = connection.write.bind(connection);
      connection.write = (bytes) => {
        const text = Buffer.from(bytes).toString("latin1");
        if (text.startsWith("GET /raft/stream/") && connection.peer?.host === leader.host) redials++;
        const isResponse = text.startsWith("HTTP/") && connection.host === follower.host;
        return write(
          isResponse || lacking === "all messages"
            ? Buffer.from(text.replace("X-Peerurls", "X-Ignored"), "latin1")
            : bytes,
        );
      };
    };
    ports.reset([follower]);
    await scheduler.runFor(3_000);
    expect(redials).toBeGreaterThan(0);
    expect(redials).toBeLessThanOrEqual(2);
  },
);

test("a write that is cancelled while its member checks the leader has no effect", async () => {
  const { ports, leader, follower, scheduler } = await startCluster(1);
  ports.hangs = (text, { host }) => host === follower.host && text.startsWith("GET /quorate/history");
  ports.reset([follower]);
  await scheduler.runFor(20);
  const owner = { cancelled: false };
  const request = PutRequest.encode(PutRequest.create({ key: Buffer.from("cancelled") })).finish();
  follower.member.propose("put", request, () => undefined, owner);
  const kept = put(follower.member, "kept", "value");
  await scheduler.runFor(20);
  owner.cancelled = true;
  ports.hangs = () => false;
  await scheduler.run(kept);
  expect(get(leader.member, "cancelled")).toBeUndefined();
});
