/**
 * Records the peer traffic between two members: request and response headers, and the fields of Raft messages in wire
 * order. Two quorate members must send what two upstream members send.
 */
import { connect as dial, createServer, type Server, type Socket } from "node:net";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { MessageType } from "../../src/wire/raft/types.ts";
import { put, withClient } from "../support/client.ts";
import { eventually } from "../support/cluster.ts";
import { freePorts, defaultTimeoutMs, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";
import { retrying } from "./workload.ts";

/** The bytes of one connection, in each direction. */
interface Recording {
  readonly request: Buffer[];
  readonly response: Buffer[];
}

const typeNames = new Map<number, string>(Object.entries(MessageType).map(([name, type]) => [type, name]));

/** The long-lived streams that carry the Raft messages. */
const streams = ["/raft/stream/message/ID", "/raft/stream/msgapp/ID"];
/** The fields that quorate adds to their responses. Upstream ignores them. */
const streamExtensions = ["X-Peerurls: http://HOST", "X-Quorate-Leader-Lease: 300"];

/**
 * Paths requested on their own connections. Other requests share a connection, of which only the first request is
 * parsed here.
 */
const probePaths = ["/raft/probing"];

/**
 * Recording continues until it has these message types. Idle streams also send `Heartbeat`, so only `HeartbeatResp`
 * proves a leader's heartbeat.
 */
const requiredTypes = ["App", "AppResp", "entries", "Heartbeat", "HeartbeatResp", "link", "Prop"];

let members: ServerProcess[] = [];
let relays: Server[] = [];
let folder = "";
afterEach(async () => {
  await Promise.all(members.map((member) => member.kill()));
  for (const relay of relays) relay.close();
  removeFolder(folder);
});

async function relayTo(port: number, from: number, recordings: Recording[]): Promise<void> {
  const forward = (source: Socket, target: Socket, chunks: Buffer[]): void => {
    source.on("data", (chunk: Buffer) => {
      chunks.push(chunk);
      target.write(chunk);
    });
    source.on("end", () => target.end());
    source.on("error", () => target.destroy());
    source.on("close", () => target.destroy());
  };
  const relay = createServer((inbound) => {
    const recording: Recording = { request: [], response: [] };
    recordings.push(recording);
    const outbound = dial(port, "127.0.0.1");
    forward(inbound, outbound, recording.request);
    forward(outbound, inbound, recording.response);
  });
  relays.push(relay);
  await new Promise<void>((resolve) => relay.listen(from, "127.0.0.1", resolve));
}

/** Runs two members for a while, with requests to each. */
async function record(command: string | undefined, flags: readonly string[] = []): Promise<Traffic> {
  const recordings: Recording[] = [];
  folder = temporaryFolder();
  const ports = await freePorts(6);
  const [advertised, peers, clients] = [ports.slice(0, 2), ports.slice(2, 4), ports.slice(4)];
  await Promise.all(peers.map((port, index) => relayTo(port, advertised[index], recordings)));
  const initialCluster = advertised.map((port, index) => `m${index}=http://127.0.0.1:${port}`).join();
  members = await Promise.all(
    [0, 1].map((index) =>
      ServerProcess.launch({
        dataDir: join(folder, `m${index}`),
        ports: { client: clients[index], peer: peers[index] },
        bootstrapFlags: [`--initial-cluster=${initialCluster}`],
        args: [`--name=m${index}`, `--initial-advertise-peer-urls=http://127.0.0.1:${advertised[index]}`, ...flags],
        ...(command === undefined ? {} : { command }),
      }),
    ),
  );
  for (const member of members) expect(await member.waitUntilReady()).toBe(true);
  for (const { endpoint } of members) {
    await withClient(endpoint, async (client) => {
      for (let index = 0; index < 3; index++) await put(retrying(client), "k", `${index}`);
      const { ID } = await retrying(client).call(methods.leaseGrant, { TTL: 100n });
      for (const other of members)
        await withClient(other.endpoint, (via) => retrying(via).call(methods.leaseTimeToLive, { ID }));
    });
  }
  const completeTraffic = async (): Promise<Traffic> => {
    // Messages sent before their stream was open went through the pipeline, so write again.
    for (const { endpoint } of members) await withClient(endpoint, (client) => put(retrying(client), "k", "again"));
    const traffic = summary(recordings);
    expect(Object.keys(traffic.headers)).toEqual(expect.arrayContaining([...streams, ...probePaths]));
    expect(Object.keys(traffic.messages)).toEqual(expect.arrayContaining(requiredTypes));
    return traffic;
  };
  return eventually("every message type has been recorded", completeTraffic, { pauseMs: 200 });
}

const mask = (text: string): string =>
  text
    .replaceAll(/127\.0\.0\.1:\d+/g, "HOST")
    .replaceAll(/\b[0-9a-f]{12,16}\b/g, "ID")
    .replace(/Date: .*/, "Date: D")
    .replace(/Content-Length: \d+/, "Content-Length: N");

function pathOf(request: readonly Buffer[]): string | undefined {
  const path = Buffer.concat(request).toString("latin1").split(" ", 2)[1];
  return path === undefined ? undefined : mask(path);
}

/** The start line and the sorted header fields, without those that identify the implementation. */
function headersOf(bytes: Buffer): string[] {
  const [first, ...fields] = mask(bytes.toString("latin1").split("\r\n\r\n", 1)[0]).split("\r\n");
  return [first, ...fields.filter((field) => !/^(User-Agent|Accept-Encoding):/.test(field)).sort()];
}

/** The chunks of a body, joined. */
function bodyOf(responseBytes: Buffer): Buffer {
  const parts: Buffer[] = [];
  let offset = responseBytes.indexOf("\r\n\r\n") + 4;
  for (;;) {
    const end = responseBytes.indexOf("\r\n", offset);
    const size = Number.parseInt(responseBytes.toString("latin1", offset, end), 16);
    if (end < 0 || !(size > 0) || end + 2 + size > responseBytes.length) return Buffer.concat(parts);
    parts.push(responseBytes.subarray(end + 2, end + 2 + size));
    offset = end + 4 + size;
  }
}

/** The distinct shapes of the messages in a stream. */
function messagesOf(path: string, responseBytes: Buffer): Set<string> {
  const body = bodyOf(responseBytes);
  const found = new Set<string>();
  const isAppend = path.startsWith("/raft/stream/msgapp");
  let offset = 0;
  const uint64 = (): number => {
    offset += 8;
    return offset > body.length ? Number.POSITIVE_INFINITY : Number(body.readBigUInt64BE(offset - 8));
  };
  while (offset < body.length) {
    const kind = isAppend ? body[offset++] : 2;
    if (kind === 0) found.add("link heartbeat");
    else if (kind === 1) {
      for (let count = uint64(); count > 0 && offset < body.length; count--) {
        const size = uint64();
        offset += size;
      }
      uint64();
      if (offset <= body.length) found.add("entries");
    } else {
      const size = uint64();
      if (offset + size > body.length) break;
      found.add(shapeOf(body.subarray(offset, offset + size)));
      offset += size;
    }
  }
  return found;
}

/** The message type and its field numbers in wire order. An entry's data field is ignored. */
function shapeOf(message: Buffer): string {
  let type = "";
  const fields = fieldsOf(message, (field, value) => {
    if (field === 1) type = typeNames.get(Number(value)) ?? `type ${String(value)}`;
    return field === 7
      ? `7(${fieldsOf(value as Buffer, String)
          .slice(0, 3)
          .join()})`
      : `${field}`;
  });
  // The number of entries and the presence of a context vary between runs.
  return `${type} ${fields.join()}`.replace(/(?:,7\(1,2,3\))+/, "").replace(/,12(?=,13$|$)/, "");
}

function fieldsOf(bytes: Buffer, name: (field: number, value: number | Buffer) => string): string[] {
  const names: string[] = [];
  let offset = 0;
  const varint = (): number => {
    let [value, scale] = [0, 1];
    for (;;) {
      const byte = bytes[offset++];
      value += (byte & 127) * scale;
      if (byte < 128) return value;
      scale *= 128;
    }
  };
  while (offset < bytes.length) {
    const tag = varint();
    const size = varint();
    if ((tag & 7) === 0) names.push(name(tag >> 3, size));
    else names.push(name(tag >> 3, bytes.subarray(offset, (offset += size))));
  }
  return names;
}

interface Traffic {
  /** Request and response headers, by path. */
  readonly headers: Record<string, string[][]>;
  /** Message shapes, by type. */
  readonly messages: Record<string, string[]>;
}

function summary(recordings: readonly Recording[]): Traffic {
  const headers: Record<string, string[][]> = {};
  const messages: Record<string, string[]> = {};
  for (const { request, response } of recordings) {
    const path = pathOf(request);
    const responseBytes = Buffer.concat(response);
    // Skip requests made before the peer was listening or while it was starting.
    if (path === undefined || !responseBytes.toString("latin1", 0, 12).endsWith(" 200")) continue;
    headers[path] = [headersOf(Buffer.concat(request)), headersOf(responseBytes)];
    if (!streams.includes(path)) continue;
    for (const shape of messagesOf(path, responseBytes)) {
      const type = shape.split(" ", 1)[0];
      messages[type] = [...new Set([...(messages[type] ?? []), shape])].sort();
    }
  }
  return { headers, messages };
}

/** The field numbers of a shape, without those inside entries. */
const fieldNumbers = (shape: string): string[] =>
  (shape.split(" ")[1] ?? "")
    .replaceAll(/7\([\d,]*\),?/g, "")
    .split(",")
    .filter((number) => number !== "");

describe.each(["3.6", "3.7"] as const)("%s", (release) => {
  const title = titleFor(release, "peer traffic");
  describe.skipIf(upstreamEtcd(release) === undefined)(title, { timeout: 6 * defaultTimeoutMs }, () => {
    test("quorate sends the same headers and message fields as upstream", async () => {
      const expected = await record(requireUpstreamEtcd(release).etcd);
      await Promise.all(members.map((member) => member.kill()));
      removeFolder(folder);
      const actual = await record(undefined, [`--quorate-etcd-version=${release}`]);
      for (const path of streams) {
        const [status, ...fields] = expected.headers[path][1];
        expected.headers[path][1] = [status, ...[...fields, ...streamExtensions].sort()];
      }
      for (const path of [...streams, ...probePaths])
        expect(actual.headers[path], path).toEqual(expected.headers[path]);
      for (const [type, shapes] of Object.entries(actual.messages)) {
        const upstreamShapes = expected.messages[type];
        if (upstreamShapes === undefined) continue; // vote messages do not occur in every run
        if (release === "3.6") expect(upstreamShapes, type).toEqual(expect.arrayContaining(shapes));
        // 3.7 omits zero-valued fields. quorate sends them, which every version accepts.
        else
          expect(fieldNumbers(shapes[0]), type).toEqual(expect.arrayContaining(upstreamShapes.flatMap(fieldNumbers)));
      }
    });
  });
});
