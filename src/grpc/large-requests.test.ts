import { expect, test } from "vitest";
import { ManualClock } from "../../test/support/manual-clock.ts";
import { connectionPair } from "../../test/support/memory-connection.ts";
import { GrpcClient } from "./client.ts";
import { GrpcServer } from "./server.ts";

const path = "/test.Sizes/Measure";
const large = new Uint8Array(1 << 20);

function connect() {
  const clock = new ManualClock();
  const server = new GrpcServer({ clock, maxHeldBytes: 16 << 20 });
  const sizes: number[] = [];
  const hooks = { onRequest: (): void => undefined };
  server.unary(path, (call, request) => {
    sizes.push(request.length);
    hooks.onRequest();
    call.respond(new Uint8Array());
  });
  const [near, far] = connectionPair(clock);
  server.handleConnection(far);
  const client = new GrpcClient(near, { clock, authority: "test" });
  const outcomesOf = async (calls: Promise<unknown>[]): Promise<string[]> => {
    const settled = Promise.allSettled(calls);
    await clock.advanceAsync(100);
    return (await settled).map(({ status }) => status);
  };
  return { client, sizes, hooks, outcomesOf };
}

test("a burst of five times the client budget is slowed down, and a small request overtakes it", async () => {
  const { client, sizes, outcomesOf } = connect();
  const calls = [...Array.from({ length: 80 }, () => large), Uint8Array.of(1)].map((each) => client.unary(path, each));
  expect(new Set(await outcomesOf(calls))).toEqual(new Set(["fulfilled"]));
  expect(sizes.indexOf(1)).toBeLessThan(10);
});

test("cancelled requests pass their turn on", async () => {
  const { client, hooks, outcomesOf } = connect();
  const abort = new AbortController();
  hooks.onRequest = () => abort.abort();
  const calls = Array.from({ length: 10 }, () => client.unary(path, large, { signal: abort.signal }));
  expect((await outcomesOf([...calls, client.unary(path, large)])).slice(-2)).toEqual(["rejected", "fulfilled"]);
});
