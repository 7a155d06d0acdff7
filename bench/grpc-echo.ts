/**
 * Cost of the gRPC layer alone, compared with node:http2: a unary echo server in this process, driven by a raw HTTP/2
 * load in a child process.
 *
 *     node scripts/run-ts.mjs bench/grpc-echo.ts [seconds]
 *
 * Prints requests per second and, as the main figure, microseconds of this process's CPU per request.
 */
import { fork } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http2";
import { fileURLToPath } from "node:url";
import { Http2Client, PreparedHeaders } from "../src/http2/client.ts";
import type { Http2Session } from "../src/http2/session.ts";
import { Http2Stream } from "../src/http2/stream.ts";
import { GrpcServer } from "../src/grpc/server.ts";
import { writePrefix } from "../src/grpc/message-reader.ts";
import { NodeClock } from "../src/platform/node/clock.ts";
import { NodeNetwork } from "../src/platform/node/network.ts";

const requestBytes = 100;
const clock = new NodeClock();
const network = new NodeNetwork();

interface EchoServer {
  readonly port: number;
  readonly started: () => number;
  readonly close: () => Promise<void>;
}

async function quorateServer(): Promise<EchoServer> {
  const server = new GrpcServer({ clock });
  server.unary("/bench.Echo/Echo", (call, request) =>
    call.respondWith(request.length, (target, offset) => {
      target.set(request, offset);
      return offset + request.length;
    }),
  );
  const listener = await network.listen({ host: "127.0.0.1", port: 0 }, (connection) =>
    server.handleConnection(connection),
  );
  return {
    port: (listener.address as { port: number }).port,
    started: () => server.methods[0].started,
    async close() {
      await listener.close();
      server.close();
    },
  };
}

/** The least that a gRPC library on node:http2 must do: it parses no message and enforces no deadline. */
async function nodeHttp2Server(): Promise<EchoServer> {
  let started = 0;
  const server = createServer().on("stream", (stream) => {
    started++;
    const chunks: Buffer[] = [];
    // Killing the load generator resets its streams.
    stream.on("error", () => {});
    stream.on("data", (chunk: Buffer) => chunks.push(chunk));
    stream.on("end", () => {
      if (stream.destroyed) return;
      stream.respond({ ":status": 200, "content-type": "application/grpc" }, { waitForTrailers: true });
      stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
      stream.end(Buffer.concat(chunks));
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    port: (server.address() as { port: number }).port,
    started: () => started,
    close: async () => void (await once(server.close(), "close")),
  };
}

async function measure(server: EchoServer, seconds: number): Promise<void> {
  const { port } = server;
  for (const [connections, streams] of [
    [1, 1],
    [10, 100],
    [10, 1000],
  ] as const) {
    const load = fork(fileURLToPath(import.meta.url), ["load", String(port), String(connections), String(streams)], {
      execArgv: [],
    });
    await new Promise((resolve) => setTimeout(resolve, 1500)); // warm-up
    const before = process.cpuUsage();
    const countBefore = server.started();
    const startedAt = clock.monotonic();
    await new Promise((resolve) => setTimeout(resolve, seconds * 1000));
    const cpu = process.cpuUsage(before);
    const count = server.started() - countBefore;
    const elapsed = (clock.monotonic() - startedAt) / 1000;
    load.kill();
    const rate = Math.round(count / elapsed);
    const cost = (cpu.user + cpu.system) / count;
    console.log(`${streams} streams on ${connections} connections: ${rate}/s, ${cost.toFixed(2)} µs CPU per request`);
  }
  await server.close();
}

/** One request at a time; the next one starts when the response is complete. */
class EchoStream extends Http2Stream {
  readonly #next: () => void;

  constructor(session: Http2Session, next: () => void) {
    super(session, session.nextStreamId(), false);
    this.#next = next;
  }

  onHeaders(_list: unknown, end: boolean): void {
    if (end) this.#next();
  }

  onData(_bytes: Uint8Array, start: number, end: number): void {
    this.session.consumed(this, end - start);
  }

  onAborted(): void {
    process.exit(1);
  }

  onQueueEmpty(): void {
    // Requests are small and never queue here.
  }
}

async function drive(port: number, connections: number, streams: number): Promise<void> {
  process.on("disconnect", () => process.exit(0));
  const headers = (): PreparedHeaders =>
    new PreparedHeaders([
      [":method", "POST"],
      [":scheme", "http"],
      [":path", "/bench.Echo/Echo"],
      [":authority", `127.0.0.1:${port}`],
      ["content-type", "application/grpc"],
      ["user-agent", "bench"],
      ["te", "trailers"],
      ["grpc-timeout", "4999m"],
    ]);
  for (let index = 0; index < connections; index++) {
    const client = new Http2Client(await network.connect({ host: "127.0.0.1", port }), { clock });
    const prepared = headers();
    const { session } = client;
    const next = (): void => {
      const stream = new EchoStream(session, next);
      client.sendRequest(stream, prepared, false);
      session.beginData(stream, 5 + requestBytes, true);
      const { output } = session;
      output.position = writePrefix(output.bytes, output.position, requestBytes) + requestBytes;
    };
    for (let stream = 0; stream < streams / connections; stream++) next();
  }
}

if (process.argv[2] === "load") await drive(...(process.argv.slice(3).map(Number) as [number, number, number]));
else {
  for (const [name, start] of Object.entries({ quorate: quorateServer, "node:http2": nodeHttp2Server })) {
    console.log(name);
    await measure(await start(), Number(process.argv[2] ?? 3));
  }
}
