/**
 * Compares the metrics of a new member with upstream etcd 3.6.14 and the additions of 3.7.4. test/fixtures/metrics
 * holds their names, types, labels, bucket bounds and help texts, recorded with --metrics=extensive.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { afterAll, beforeAll, expect, test } from "vitest";
import { removeFolder, temporaryFolder } from "../support/process.ts";
import { startForScene, type GatewayMember } from "./gateway-member.ts";
import { shapesOf, type Shape } from "./metric-shapes.ts";

const fixture = (name: string): Record<string, Shape> =>
  JSON.parse(readFileSync(join(import.meta.dirname, "../fixtures/metrics", name), "utf8")) as Record<string, Shape>;
const upstream = { ...fixture("etcd-3.6.14.json"), ...fixture("added-by-etcd-3.7.4.json") };

const dataDir = temporaryFolder();
let member: GatewayMember;

beforeAll(async () => {
  const urls = { client: "http://127.0.0.1:43600", peer: "http://127.0.0.1:43601" };
  member = await startForScene({ id: "", name: "m", token: "t", flags: ["--metrics=extensive"], ...urls }, dataDir);
  // Wait until the cluster version is set, as it was in the recordings.
  for (let text = ""; !text.includes('"etcdcluster":"3.6.0"');) {
    text = await (await fetch(`${member.urls.client}/version`)).text();
  }
});

afterAll(async () => {
  await member.running.stop();
  removeFolder(dataDir);
});

async function metrics(): Promise<string> {
  return (await fetch(`${member.urls.client}/metrics`)).text();
}

test("a new member exposes the metrics of etcd 3.6 and 3.7, with the same types, help texts, labels and bounds", async () => {
  const actual = shapesOf(await metrics());
  const expected = Object.entries(upstream);
  expect(Object.fromEntries(expected.map(([name]) => [name, actual.get(name)]))).toEqual(Object.fromEntries(expected));
});

test("every metric that upstream lacks has the prefix quorate_", async () => {
  const actual = [...shapesOf(await metrics()).keys()];
  expect(actual.filter((name) => !(name in upstream) && !name.startsWith("quorate_"))).toEqual([]);
});

test("metric names are sorted, and every value is a number", async () => {
  const text = await metrics();
  const names = [...text.matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => name);
  expect(names).toEqual([...names].sort());
  for (const line of text.trimEnd().split("\n")) {
    if (!line.startsWith("#")) expect(line).toMatch(/ (NaN|[+-]Inf|-?\d+(\.\d+)?(e[+-]\d{2,})?)$/);
  }
});

test("labelled metrics appear with their first use", async () => {
  const { client } = member.urls;
  expect(await metrics()).not.toContain("v3lockpb");
  await (await fetch(`${client}/v3/lock/lock`, { method: "POST", body: "{}" })).text();
  expect(await metrics()).toContain(
    'grpc_server_started_total{grpc_method="Lock",grpc_service="v3lockpb.Lock",grpc_type="unary"} 1\n',
  );
  await (await fetch(`${client}/v3/kv/range`, { method: "POST", body: '{"key":"YQ=="}' })).text();
  await (await fetch(`${client}/readyz/non_learner`)).text();
  const text = await metrics();
  expect(text).toContain('etcd_server_range_duration_seconds_count{success="true"} 1\n');
  expect(text).toContain('etcd_server_request_duration_seconds_count{success="true",type="Range"} 1\n');
  expect(text).toContain('etcd_server_healthcheck{name="non_learner",type="readyz"} 1\n');
  expect(text).not.toMatch(/healthchecks_total.*status="error"/);
  expect(text).toContain(
    'grpc_server_started_total{grpc_method="Range",grpc_service="etcdserverpb.KV",grpc_type="unary"} 1\n',
  );
});

test("the response is compressed if the client accepts gzip", async () => {
  const { request } = await import("node:http");
  const body = await new Promise<Buffer>((resolve, reject) => {
    const sent = request(`${member.urls.client}/metrics`, { headers: { "Accept-Encoding": "gzip" } }, (response) => {
      expect(response.headers["content-encoding"]).toBe("gzip");
      const chunks: Buffer[] = [];
      response.on("data", (chunk: Buffer) => chunks.push(chunk));
      response.on("end", () => resolve(Buffer.concat(chunks)));
    });
    sent.on("error", reject);
    sent.end();
  });
  expect(gunzipSync(body).toString()).toContain("etcd_server_has_leader 1\n");
});
