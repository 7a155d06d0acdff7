/** Undelete reserves the addresses of Services in the API server's bitmaps. test/control-plane checks them with the API server. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { ClusterHistory } from "../../src/tools/history/cluster-history.ts";
import { defaultLimits } from "../../src/tools/undelete/batches.ts";
import { keyBytes, prefixScope } from "../../src/tools/history/scope.ts";
import { soleLayout } from "../../src/tools/kubernetes/layout.ts";
import { selectKeys } from "../../src/tools/undelete/selection.ts";
import { carryOut, type Proposal, propose } from "../../src/tools/undelete/undelete.ts";
import { protobufObject } from "../support/kubernetes-values.ts";
import { pastOf } from "../support/undelete-model.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

const options = {
  keepUids: false,
  detachLeases: false,
  limits: defaultLimits,
  timeoutMs: 30_000,
  random: new SeededRandom(1),
};
let fleet: VirtualFleet;
let client: Client;

beforeAll(async () => {
  fleet = await VirtualFleet.bootstrap(1);
  const access = fleet.access("m1");
  client = await access.connect(access.endpoints);
});

afterAll(() => {
  client.close();
  fleet.close();
});

const put = (key: string, value: Uint8Array) => fleet.run(client.call(methods.put, { key: keyBytes(key), value }));
const get = async (key: string): Promise<Buffer | undefined> =>
  (await fleet.run(client.call(methods.range, { key: keyBytes(key) }))).kvs.map(({ value }) => Buffer.from(value))[0];
const service = (spec: object): Buffer => Buffer.from(JSON.stringify({ apiVersion: "v1", kind: "Service", spec }));
const bitmap = (range: string, ...bytes: number[]): Buffer =>
  protobufObject("v1", "RangeAllocation", [2, range], [3, Uint8Array.from(bytes)]);
const encrypted = Buffer.from("k8s:enc:aescbc:v1:key1:\x01");

/** Creates and deletes a Service, and plans its undelete. */
async function proposalFor(prefix: string, value: Uint8Array): Promise<Proposal> {
  const key = `${prefix}/services/specs/shop/web`;
  await put(key, value);
  await fleet.run(client.call(methods.deleteRange, { key: keyBytes(key) }));
  const cluster = await fleet.run(ClusterHistory.open(client, keyBytes(key), options.timeoutMs));
  const selection = await fleet.run(selectKeys(prefixScope(keyBytes(key), soleLayout(prefix)), pastOf(cluster), {}));
  return fleet.run(propose(client, selection, options));
}

const write = (proposal: Proposal) => carryOut(client, proposal, options, { isStale: false });

test("sets the bits of node ports and of both cluster IPs, and keeps those that were set after the plan", async () => {
  await put("/a/ranges/serviceips", bitmap("10.96.0.0/16"));
  await put("/a/ranges/secondaryserviceips", bitmap("fd00::/108", 1));
  await put("/a/ranges/servicenodeports", bitmap("30000-32767"));
  const ports = [{ nodePort: 30000 }, { nodePort: 80 }];
  const proposal = await proposalFor(
    "/a",
    service({ clusterIPs: ["10.96.0.3", "fd00::a"], ports, healthCheckNodePort: 30009 }),
  );
  expect(proposal.warnings.map(({ code }) => code)).not.toContain("address-unreserved");
  await put("/a/ranges/servicenodeports", bitmap("30000-32767", 0b100));
  expect((await fleet.run(write(proposal))).written.size).toBe(1);
  expect(await get("/a/ranges/serviceips")).toEqual(bitmap("10.96.0.0/16", 0b100));
  expect(await get("/a/ranges/secondaryserviceips")).toEqual(bitmap("fd00::/108", 0b10, 1));
  expect(await get("/a/ranges/servicenodeports")).toEqual(bitmap("30000-32767", 0b10, 0b101));
});

test("skips a Service whose node port the API server is allocating to another", async () => {
  await put("/b/ranges/servicenodeports", bitmap("30000-32767"));
  const proposal = await proposalFor("/b", service({ ports: [{ nodePort: 30000 }] }));
  await put("/b/ranges/servicenodeports", bitmap("30000-32767", 1));
  const outcome = write(proposal);
  await fleet.advance(500);
  await put("/b/services/specs/other/taker", service({ ports: [{ nodePort: 30000 }] }));
  expect((await fleet.run(outcome)).skipped).toMatchObject([{ reason: "address-taken" }]);
  expect(await get("/b/services/specs/shop/web")).toBeUndefined();
});

test.each<[string, Buffer, Record<string, Buffer>]>([
  ["absent-bitmap", service({ ports: [{ nodePort: 30000 }] }), {}],
  ["encrypted-bitmap", service({ clusterIP: "10.96.0.3" }), { "ranges/serviceips": encrypted }],
  ["encrypted-service", encrypted, {}],
  ["encrypted-neighbour", service({ clusterIP: "10.96.0.3" }), { "services/specs/other/web": encrypted }],
])("restores with a warning if addresses cannot be reserved: %s", async (name, value, others) => {
  for (const [path, each] of Object.entries(others)) await put(`/${name}/${path}`, each);
  const proposal = await proposalFor(`/${name}`, value);
  expect(proposal.warnings.map(({ code }) => code)).toContain("address-unreserved");
  expect((await fleet.run(write(proposal))).written.size).toBe(1);
});
