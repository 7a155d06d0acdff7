/** `--feature-gates`: each spelling that etcd takes, where the gates show, and what the two that change behaviour do. */
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import type { LeaseKeepAliveResponse } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { withClient } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts, patienceMs, program, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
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

test("flags, variable and file set gates, which the log and the metric show", () => expectGatesAreSet(program("etcd")));

/** More than may wait to be applied, so that writes are refused. */
const heldWrites = 5_001;

/** How a member answers while it applies nothing. */
async function answersWhileHeld(gates: string): Promise<Record<"put" | "revoke" | "renew", string>> {
  const [control] = await freePorts(1);
  const env = { GOFAIL_HTTP: `127.0.0.1:${control}` };
  server = await ServerProcess.start({ dataDir: join(folder, "data"), args: [`--feature-gates=${gates}`], env });
  return withClient(server.endpoint, async (client) => {
    await client.call(methods.leaseGrant, { ID: 1n, TTL: 600n }, { timeoutMs: patienceMs });
    const point = `http://127.0.0.1:${control}/beforeApplyOneEntryNormal`;
    await fetch(point, { method: "PUT", body: 'sleep("1h")' });
    const asked = { key: Buffer.from("k") };
    for (let each = 0; each < heldWrites; each++) client.call(methods.put, asked).catch(() => undefined);
    const outcome = (answer: Promise<unknown>): Promise<string> =>
      answer.then(String, (error: Error) => error.message.replace(/.*desc = /, ""));
    const within = { timeoutMs: 500 };
    const tried = await eventually("writes are refused", async () => {
      const answer = await outcome(client.call(methods.put, asked, within));
      return answer.includes("too many") && answer;
    });
    const renewals = await client.open(methods.leaseKeepAlive);
    await renewals.send({ ID: 1n });
    const renewal = renewals[Symbol.asyncIterator]().next();
    return {
      put: tried,
      revoke: await outcome(client.call(methods.leaseRevoke, { ID: 1n }, within)),
      renew: await outcome(renewal.then(({ value }) => (value as LeaseKeepAliveResponse).TTL)),
    };
  });
}

test("PriorityRequest takes revocations when other writes are refused; FastLeaseKeepAlive renews meanwhile", async () => {
  const tooMany = "etcdserver: too many requests";
  expect(await answersWhileHeld("PriorityRequest=true")).toEqual({
    put: tooMany,
    revoke: expect.stringContaining("deadline exceeded") as string,
    renew: "600",
  });
  await server?.kill();
  removeFolder(join(folder, "data"));
  expect(await answersWhileHeld("FastLeaseKeepAlive=false")).toEqual({
    put: tooMany,
    revoke: tooMany,
    renew: "etcdserver: request timed out, waiting for the applied index took too long",
  });
});
