/** What the calls of a member see when it shuts down, over each protocol, and what they leave behind. */
import { readFileSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { Opcode } from "../../src/http-api/gateway/websocket-frames.ts";
import { WebSocketClient } from "../gateway-transcripts/web-socket.ts";
import { bytes } from "../support/client.ts";
import { type ClusterTls, issueCertificates, securityOf } from "../support/cluster-tls.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { temporaryFolder } from "../support/process.ts";
import { recipes } from "../support/recipe-methods.ts";

/** @returns the last line of the response. Rejects if the response is incomplete. */
type Post = (url: string, path: string, body: string) => Promise<string | undefined>;

const lastLine = (body: string): string | undefined => body.trimEnd().split("\n").at(-1);

const http1: Post = async (url, path, body) =>
  lastLine(await (await fetch(url + path, { method: "POST", body })).text());

const websocket: Post = async (url, path, body) => {
  const socket = await WebSocketClient.open(url, path);
  socket.send(body);
  let last: string | undefined;
  for (let frame = await socket.receive(); frame?.opcode !== Opcode.close; frame = await socket.receive()) {
    if (frame === undefined) throw new Error("no close frame");
    last = frame.payload.toString();
  }
  socket.close();
  return last;
};

function http2(tls: ClusterTls): Post {
  const { caFile, certFile, keyFile } = securityOf(tls);
  const [ca, cert, key] = [caFile, certFile, keyFile].map((file) => readFileSync(file));
  return async (url, path, body) => {
    const session = connectHttp2(url, { ca, cert, key }).on("error", () => undefined);
    const response = text(session.request({ ":method": "POST", ":path": path }).end(body));
    return lastLine(await response.finally(() => session.destroy()));
  };
}

const stopped = { code: 14, message: "etcdserver: server stopped" };
const parse = (line: string | undefined): unknown => JSON.parse(line ?? "null");

test.each([
  ["follower", "HTTP/1 and WebSocket"],
  ["leader", "HTTP/2"],
])("a stopping %s removes its waiters, and completes its JSON responses over %s", async (role, protocol) => {
  const folder = temporaryFolder();
  const tls = protocol === "HTTP/2" ? issueCertificates(folder) : undefined;
  const posts = tls === undefined ? [http1, websocket] : [http2(tls)];
  const cluster = await TestCluster.plan(3, { folder, tls });
  onTestFinished(() => cluster.close());
  await Promise.all(cluster.members.map((member) => cluster.start(member)));
  const leader = await cluster.leader();
  const stopping = role === "leader" ? leader : cluster.running(leader);
  const survivor = cluster.running(stopping);
  const keys = async (): Promise<string[]> => {
    const all = { key: bytes("q"), rangeEnd: bytes("r") };
    const { kvs } = await survivor.withClient((client) => client.call(methods.range, all));
    return kvs.map(({ key }) => Buffer.from(key).toString());
  };
  await survivor.withClient(async (client) => {
    for (let ID = 1n; ID <= 9n; ID++) await client.call(methods.leaseGrant, { ID, TTL: 600n });
    for (const name of ["q", "q-released"]) await client.call(recipes.lock, { name: bytes(name), lease: 1n });
  });
  const url = stopping.endpoint;
  const acquire = (post: Post, path: string, lease: number, name = "q"): Promise<unknown> =>
    post(url, path, JSON.stringify({ name: btoa(name), lease })).then(parse);
  const outcomes = Promise.all([
    Promise.all(posts.map((post) => post(url, "/v3/watch", '{"create_request":{"key":"cQ=="}}').then(parse))),
    Promise.all(posts.map((post, at) => acquire(post, "/v3/lock/lock", 2 + at))),
    Promise.all(posts.map((post, at) => acquire(post, "/v3/election/campaign", 5 + at))),
    acquire(posts[0], "/v3/lock/lock", 9, "q-released"),
  ]);
  const grpc = stopping.withClient((client) => client.call(recipes.lock, { name: bytes("q"), lease: 8n }));
  const grpcFailure = grpc.catch((error: unknown) => error);
  await eventually("all calls wait", async () => (await keys()).length === 4 + 2 * posts.length);

  const exit = stopping.stop();
  await eventually("it shuts down", () => stopping.lines.some((line) => line.includes("closing etcd server")));
  await survivor.withClient((client) => client.call(recipes.unlock, { key: bytes("q-released/1") }));
  await exit;

  expect(await outcomes).toMatchObject([
    posts.map(() => ({ error: stopped })),
    posts.map(() => stopped),
    posts.map(() => stopped),
    { key: btoa("q-released/9") },
  ]);
  expect(await grpcFailure).toMatchObject({ code: 14 });
  expect(await keys()).toEqual(["q-released/9", "q/1"]);
});
