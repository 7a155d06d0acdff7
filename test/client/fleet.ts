/** Three members in virtual time, and clients of `quorate/client` on other virtual hosts. */
import { afterEach, beforeEach } from "vitest";
import type { Client } from "../../src/client/api/index.ts";
import { openClient } from "../../src/client/api/open-client.ts";
import { createStderrLogger } from "../../src/platform/node/stderr-logger.ts";
import { createVirtualPlatform, VirtualDrive } from "../../src/platform/virtual/index.ts";
import { type Machine, VirtualFleet } from "../support/virtual-fleet.ts";

export const clientHost = "10.0.2.1";

export let fleet: VirtualFleet;
export let machines: Machine[];
export let leader: Machine;
export let follower: Machine;
/** The client under test selects `leader` or `follower`; this one uses the third member. */
export let other: Client;
export let third: Machine;

/** Bootstraps a cluster before each test of the calling file. */
export function useFleet(): void {
  beforeEach(async () => {
    fleet = await VirtualFleet.bootstrap(3, ["--max-request-bytes=262144", "--bcrypt-cost=4", "--auth-token-ttl=2"]);
    machines = [...fleet.machines.values()];
    [leader] = machines.filter(({ running }) => running?.member.raft.isLeader);
    [follower, third] = machines.filter((machine) => machine !== leader);
    other = await fleet.run(openClient(platformOf("10.0.2.2"), { endpoints: [third.clientUrl], timeoutMs: 30_000 }));
  });

  afterEach(() => fleet.close());
}

export function platformOf(host: string): ReturnType<typeof createVirtualPlatform> {
  const { scheduler, internet } = fleet;
  const log = createStderrLogger("fatal");
  return createVirtualPlatform({ scheduler, internet, host, log, seed: 1, drive: new VirtualDrive({ seed: 1 }) });
}

/** A client of all members that has selected `preferred`. */
export async function connectTo(preferred: Machine, auth?: { user: string; password: string }): Promise<Client> {
  for (const { host } of machines) fleet.internet.link(host, clientHost).delayMs = host === preferred.host ? 1 : 50;
  const endpoints = machines.map(({ clientUrl }) => clientUrl);
  const client = await fleet.run(openClient(platformOf(clientHost), { endpoints, auth }));
  await fleet.run(client.get("app/select"));
  await fleet.advance(500);
  return client;
}

export function isolate(machine: Machine): void {
  for (const { host } of machines) if (host !== machine.host) fleet.internet.cut(machine.host, host);
}

/** Waits until the members other than `failed` have a leader. */
export const elected = (failed: Machine): Promise<void> =>
  fleet.scheduler.runUntil(() =>
    machines.some((machine) => machine !== failed && machine.running?.member.raft.isLeader),
  );

export const failure = (promise: Promise<unknown>): Promise<unknown> =>
  fleet.run(
    promise.then(
      () => "succeeded",
      (error: unknown) => error,
    ),
  );
