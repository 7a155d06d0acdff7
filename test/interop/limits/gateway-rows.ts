/** Limits of HTTP/1.1, the JSON gateway and its WebSocket bridge. */
import { WebSocketClient } from "../../gateway-transcripts/web-socket.ts";
import { MiB, type Row } from "./row.ts";
import type { Target } from "./target.ts";

function post(body: string, headers = ""): string {
  return `POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`;
}

/** Sends the request `count` times without waiting. Rejects unless each gets status 200. */
async function pipeline(target: Target, request: string, count = 1): Promise<void> {
  const socket = target.tcp().setEncoding("latin1");
  const statuses: string[] = [];
  await new Promise<void>((resolve) => {
    let partialLine = "";
    socket.on("data", (text: string) => {
      const lines = (partialLine + text).split("\r\n");
      partialLine = lines.pop()!;
      statuses.push(...lines.flatMap((line) => /HTTP\/1\.1 (.*)/.exec(line)?.[1] ?? []));
      if (statuses.length === count) resolve();
    });
    socket.on("close", () => resolve()).write(request.repeat(count));
  });
  if (statuses.length < count) throw new Error("connection closed");
  const failures = new Set(statuses.filter((status) => status !== "200 OK"));
  if (failures.size > 0) throw new Error([...failures].join("\n"));
}

const padded = (bytes: number): string => `{"key":"aw=="${" ".repeat(bytes)}}`;

export const gatewayRows: readonly Row[] = [
  {
    name: "HTTP/1.1 request headers",
    limit: MiB,
    sharedError: /431|connection closed/,
    run: (target, bytes) => pipeline(target, post(padded(0), `X-Large: ${"x".repeat(bytes)}\r\n`)),
  },
  {
    name: "Pipelined HTTP/1.1 requests",
    limit: 4096,
    ownError: "429",
    run: (target, count) => pipeline(target, post(padded(0)), count),
  },
  {
    name: "JSON text of a request",
    limit: 4 * MiB,
    ownError: "429",
    run: (target, bytes) => pipeline(target, post(padded(bytes))),
  },
  {
    name: "JSON nesting",
    limit: 10_000,
    sharedError: /400/,
    run: (target, depth) => pipeline(target, post(`{"key":"aw==","x":${"[".repeat(depth)}${"]".repeat(depth)}}`)),
  },
  {
    name: "WebSocket message",
    limit: 4 * MiB,
    ownError: "close code 1009",
    async run(target, bytes) {
      const client = await WebSocketClient.open(`http://127.0.0.1:${target.port}`, "/v3/watch");
      const text = Buffer.from(`{"create_request":${padded(bytes)}}`);
      const frameBytes = 60_000;
      for (let start = 0; start < text.length; start += frameBytes) {
        client.sendFrame(
          start === 0 ? 1 : 0,
          text.subarray(start, start + frameBytes),
          start + frameBytes >= text.length,
        );
      }
      const response = await client.receive().finally(() => client.close());
      if (response?.payload.includes('"created":true') !== true)
        throw new Error(`close code ${response?.payload.readUInt16BE()}`);
    },
  },
];
