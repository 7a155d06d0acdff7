/** A contender that is interrupted as it joins the queue leaves no key, and does not wait long for a member that is gone. */
import { describe, expect, test } from "vitest";
import { startServedCluster } from "../../../test/support/served-cluster.ts";
import { HealthService } from "../../grpc/health.ts";
import { GrpcServer } from "../../grpc/server.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { VirtualClock } from "../../platform/virtual/index.ts";
import { registerServices } from "../../server/services/register.ts";
import { methods } from "../methods.ts";
import { Client } from "./client.ts";
import { Election, Mutex, Session } from "./concurrency.ts";

const name = Buffer.from("q");
const queue = { key: Buffer.from("q/"), rangeEnd: Buffer.from("q0") };
const contenders = {
  lock: (session: Session, signal: AbortSignal) => new Mutex(session, name).lock(signal),
  elect: (session: Session, signal: AbortSignal) => new Election(session, name).campaign(name, signal),
};

describe.each(Object.entries(contenders))("%s", (_, contend) => {
  test.each([true, false])("interrupted before the response to its transaction; reachable: %s", async (isReachable) => {
    const { cluster, leader, follower } = await startServedCluster();
    const clock = new VirtualClock(cluster.scheduler);
    const server = new GrpcServer({ clock });
    registerServices(server, follower.member, { health: new HealthService() });
    const address = { host: "member", port: 2379 };
    await cluster.internet.join("member", clock).listen(address, (connection) => server.handleConnection(connection));
    const client = new Client({
      network: cluster.internet.join("client", clock),
      clock,
      random: { float: () => 0.5 },
      log: createStderrLogger("fatal"),
      endpoints: ["member:2379"],
      dialTimeoutMs: 2_000,
      keepaliveTimeMs: 0,
      keepaliveTimeoutMs: 0,
      maxSendBytes: 0,
      maxReceiveBytes: 0,
    });
    const session = await cluster.run(Session.open(client, 60));
    const resume = follower.pauseApply();
    const controller = new AbortController();
    let hasFailed = false;
    void contend(session, controller.signal).catch(() => (hasFailed = true));
    await cluster.scheduler.runFor(100);
    expect((await leader.call(methods.range, queue)).count).toBe(1n);
    if (!isReachable) cluster.internet.cut("client", "member");
    controller.abort();
    await cluster.scheduler.runFor(100);
    resume();
    await cluster.scheduler.runFor(1_000);
    expect(hasFailed).toBe(true);
    expect((await leader.call(methods.range, queue)).count).toBe(isReachable ? 0n : 1n);
  });
});
