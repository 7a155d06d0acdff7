/**
 * `--feature-gates`: every syntax that etcd accepts, where the gates are reported, and the two gates that change
 * behavior.
 */
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import type { LeaseKeepAliveResponse } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { withClient } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import {
  freePorts,
  defaultTimeoutMs,
  program,
  removeFolder,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";
import { expectGatesAreSet } from "./version-scenarios.ts";

let folder: string;
let server: ServerProcess | undefined;
beforeEach(() => {
  folder = temporaryFolder();
});
afterEach(async () => {
  await server?.kill();
  removeFolder(folder);
});

test("gates are set by flags, the environment and the configuration file, and appear in the log and the metric", () =>
  expectGatesAreSet(program("etcd")));

/** More than the maximum gap between committed and applied index, so that further writes are rejected. */
const pendingWrites = 5_001;

/** The member's responses while applying is blocked. */
async function responsesWhileBlocked(gates: string): Promise<Record<"put" | "revoke" | "renew", string>> {
  const [control] = await freePorts(1);
  const env = { GOFAIL_HTTP: `127.0.0.1:${control}` };
  server = await ServerProcess.start({ dataDir: join(folder, "data"), args: [`--feature-gates=${gates}`], env });
  return withClient(server.endpoint, async (client) => {
    await client.call(methods.leaseGrant, { ID: 1n, TTL: 600n }, { timeoutMs: defaultTimeoutMs });
    const point = `http://127.0.0.1:${control}/beforeApplyOneEntryNormal`;
    await fetch(point, { method: "PUT", body: 'sleep("1h")' });
    const request = { key: Buffer.from("k") };
    for (let each = 0; each < pendingWrites; each++) client.call(methods.put, request).catch(() => undefined);
    const outcome = (response: Promise<unknown>): Promise<string> =>
      response.then(String, (error: Error) => error.message.replace(/.*desc = /, ""));
    const callOptions = { timeoutMs: 500 };
    const putError = await eventually("writes are rejected", async () => {
      const response = await outcome(client.call(methods.put, request, callOptions));
      return response.includes("too many") && response;
    });
    const renewals = await client.open(methods.leaseKeepAlive);
    await renewals.send({ ID: 1n });
    const renewal = renewals[Symbol.asyncIterator]().next();
    return {
      put: putError,
      revoke: await outcome(client.call(methods.leaseRevoke, { ID: 1n }, callOptions)),
      renew: await outcome(renewal.then(({ value }) => (value as LeaseKeepAliveResponse).TTL)),
    };
  });
}

test("while other writes are rejected, PriorityRequest admits lease revocations and FastLeaseKeepAlive renews leases", async () => {
  const tooMany = "etcdserver: too many requests";
  expect(await responsesWhileBlocked("PriorityRequest=true")).toEqual({
    put: tooMany,
    revoke: expect.stringContaining("deadline exceeded") as string,
    renew: "600",
  });
  await server?.kill();
  removeFolder(join(folder, "data"));
  expect(await responsesWhileBlocked("FastLeaseKeepAlive=false")).toEqual({
    put: tooMany,
    revoke: tooMany,
    renew: "etcdserver: request timed out, waiting for the applied index took too long",
  });
});
