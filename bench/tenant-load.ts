/** The load process of one tenant in tenants.ts. It answers each message with its counts; "start" also resets them. */
import { methods } from "../src/client/methods.ts";
import { Latencies } from "./latencies.ts";
import { RawClient } from "./raw-client.ts";
import { keyOf, put, range } from "./requests.ts";
import type { TlsFiles } from "./servers.ts";

export interface TenantJob {
  readonly role: "light" | "greedy";
  readonly ports: readonly number[];
  readonly tls: TlsFiles;
  /** What the greedy tenant does: "lists", "writes" or "both". */
  readonly greedy: string;
}

export interface TenantResult {
  readonly operations: Record<string, { p50: number; p99: number; perSecond: number }>;
  readonly failed: number;
}

export const lightOperations = ["get", "put", "list"] as const;
type Operation = (typeof lightOperations)[number];

const shapes = {
  light: { connections: 3, keys: 20, valueBytes: 256 },
  greedy: { connections: 100, keys: 500, valueBytes: 1024 },
};
const lightIntervalMs = 5;
/** Concurrent requests on each connection of the greedy tenant. */
const greedyLists = 1;
const greedyPuts = 4;

export async function runTenant({ role, ports, tls, greedy }: TenantJob): Promise<void> {
  const firstMessage = new Promise((resolve) => process.once("message", resolve));
  process.once("disconnect", () => process.exit());
  const { connections, keys, valueBytes } = shapes[role];
  const clients: RawClient[] = [];
  while (clients.length < connections) clients.push(await RawClient.connect(ports[clients.length % ports.length], tls));
  const names = Array.from({ length: keys }, (_, index) => keyOf(index, `/${role}`));
  const listed = methods.range.request.fromPartial({
    key: Buffer.from(`/${role}/`),
    rangeEnd: Buffer.from(`/${role}0`),
  });
  const requests: Record<Operation, Uint8Array[]> = {
    get: names.map((key) => range(key, false)),
    put: names.map((key) => put(key, Buffer.alloc(valueBytes, "v"))),
    list: [methods.range.request.encode(listed).finish()],
  };
  await Promise.all(
    requests.put.map((bytes) => new Promise((done) => clients[0].unary(methods.put.path, bytes, done))),
  );

  let latencies = new Map<string, Latencies>();
  let [sent, failed, startedMs] = [0, 0, performance.now()];
  const record = (name: string, ms: number): void => {
    if (!latencies.has(name)) latencies.set(name, new Latencies());
    latencies.get(name)?.record(ms);
  };
  const send = (client: RawClient, operation: Operation, then?: () => void): void => {
    const sentMs = performance.now();
    const succeeded = (): void => {
      for (const name of [operation, "all"]) record(name, performance.now() - sentMs);
      then?.();
    };
    const rejected = (): void => {
      failed++;
      then?.();
    };
    const { path } = operation === "put" ? methods.put : methods.range;
    client.unary(path, requests[operation][sent++ % requests[operation].length], succeeded, rejected);
  };
  const repeat = (client: RawClient, operation: Operation): void =>
    send(client, operation, () => repeat(client, operation));
  const answer = (command: unknown): void => {
    const seconds = (performance.now() - startedMs) / 1000;
    const figures = [...lightOperations, "all"].map((name) => {
      const each = latencies.get(name) ?? new Latencies();
      return [
        name,
        { p50: each.percentile(0.5), p99: each.percentile(0.99), perSecond: each.count / seconds },
      ] as const;
    });
    const operations = figures.filter(([name]) => role === "light" || name === "put" || name === "list");
    process.send?.({ operations: Object.fromEntries(operations), failed } satisfies TenantResult);
    if (command === "start") [latencies, failed, startedMs] = [new Map<string, Latencies>(), 0, performance.now()];
  };

  if (role === "light") {
    setInterval(() => send(clients[Math.floor(sent / 3) % connections], lightOperations[sent % 3]), lightIntervalMs);
  } else {
    for (const client of clients) {
      for (let index = 0; index < greedyLists && greedy !== "writes"; index++) repeat(client, "list");
      for (let index = 0; index < greedyPuts && greedy !== "lists"; index++) repeat(client, "put");
    }
  }
  answer(await firstMessage);
  process.on("message", answer);
}
