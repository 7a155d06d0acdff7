import { expect, test } from "vitest";
import { ManualClock } from "../../test/support/manual-clock.ts";
import { connectionPair } from "../../test/support/memory-connection.ts";
import { Code } from "../wire/errors.ts";
import { GrpcClient } from "./client.ts";
import { GrpcServer, type GrpcServerOptions } from "./server.ts";
import { SharedMessage } from "./shared-message.ts";
import type { GrpcError } from "./status.ts";

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text));
const text = (data: Uint8Array): string => Buffer.from(data).toString();

function setup(options: Partial<GrpcServerOptions> = {}) {
  const clock = new ManualClock();
  const server = new GrpcServer({ clock, ...options });
  const [near, far] = connectionPair(clock);
  const connect = (): GrpcClient => {
    server.handleConnection(far);
    return new GrpcClient(near, { clock, authority: "test" });
  };
  return { clock, server, near, far, connect };
}

/** Runs the clock until the promise settles. */
async function outcome<T>(clock: ManualClock, promise: Promise<T>): Promise<T> {
  let settled = false;
  const watched = promise.finally(() => {
    settled = true;
  });
  watched.catch(() => undefined);
  for (let round = 0; round < 10_000 && !settled; round++) await clock.settle();
  expect(settled).toBe(true);
  return watched;
}

test("a unary handler responds through respond or respondWith", async () => {
  const { clock, server, connect } = setup();
  server.unary("/t.S/Echo", (call, request) => call.respond(new Uint8Array(request)));
  server.unary("/t.S/Write", (call, request) =>
    call.respondWith(request.length, (target, offset) => {
      target.set(request, offset);
      return offset + request.length;
    }),
  );
  const client = connect();
  expect(text(await outcome(clock, client.unary("/t.S/Echo", bytes("hello"))))).toBe("hello");
  expect(text(await outcome(clock, client.unary("/t.S/Write", bytes("world"))))).toBe("world");
  expect(text(await outcome(clock, client.unary("/t.S/Echo", bytes(""))))).toBe("");
  expect(server.methods.map(({ method, started, handled }) => [method, started, handled[0]])).toEqual([
    ["Echo", 2, 2],
    ["Write", 1, 1],
  ]);
  expect(server.receivedBytes).toBe(10);
  expect(server.sentBytes).toBe(10);
});

test("messages larger than the windows and the frame size arrive intact, however the input is split", async () => {
  const { clock, server, near, far, connect } = setup();
  server.unary("/t.S/Echo", (call, request) => call.respond(new Uint8Array(request)));
  near.chunkBytes = 777;
  far.chunkBytes = 1009;
  const client = connect();
  const request = new Uint8Array(1_500_000).map((_, index) => index * 31);
  const response = await outcome(clock, client.unary("/t.S/Echo", request));
  expect(Buffer.compare(response, request)).toBe(0);
});

test("a chunked response is requested in 64 KiB chunks and calls done once", async () => {
  const { clock, server, connect } = setup();
  const size = 3_000_000;
  let chunkRequests = 0;
  let ends = 0;
  server.unary("/t.S/Big", (call) => {
    let remaining = size;
    call.respondChunked(
      size,
      (maxBytes) => {
        chunkRequests++;
        const chunk = new Uint8Array(Math.min(remaining, maxBytes)).fill(chunkRequests);
        remaining -= chunk.length;
        return chunk;
      },
      () => ends++,
    );
  });
  const client = connect();
  const response = await outcome(clock, client.unary("/t.S/Big", bytes("")));
  expect(response.length).toBe(size);
  expect(chunkRequests).toBe(Math.ceil(size / 65_536));
  expect(ends).toBe(1);
});

test("errors carry their code and exact message, including non-ASCII text", async () => {
  const { clock, server, connect } = setup();
  server.unary("/t.S/Fail", (call) => call.fail(Code.NotFound, "etcdserver: 100 % größe\nnot found"));
  const client = connect();
  await expect(outcome(clock, client.unary("/t.S/Fail", bytes("x")))).rejects.toMatchObject({
    code: Code.NotFound,
    message: "etcdserver: 100 % größe\nnot found",
  });
});

test("unknown services and methods are rejected as in grpc-go", async () => {
  const { clock, server, connect } = setup();
  server.unary("/t.S/Echo", (call) => call.respond(bytes("")));
  const client = connect();
  const message = async (path: string): Promise<unknown> =>
    outcome(clock, client.unary(path, bytes(""))).catch((error: GrpcError) => [error.code, error.message]);
  expect(await message("/t.S/Nope")).toEqual([Code.Unimplemented, "unknown method Nope for service t.S"]);
  expect(await message("/t.X/Nope")).toEqual([Code.Unimplemented, "unknown service t.X"]);
  expect(await message("/nope")).toEqual([Code.Unimplemented, 'malformed method name: "/nope"']);
});

test("a request above the receive limit is rejected with grpc-go's message", async () => {
  const { clock, server, connect } = setup({ maxReceiveBytes: 1000 });
  server.unary("/t.S/Echo", (call, request) => call.respond(new Uint8Array(request)));
  const client = connect();
  for (const size of [1001, 100_000]) {
    await expect(outcome(clock, client.unary("/t.S/Echo", new Uint8Array(size)))).rejects.toMatchObject({
      code: Code.ResourceExhausted,
      message: `grpc: received message larger than max (${size} vs. 1000)`,
    });
  }
  expect((await outcome(clock, client.unary("/t.S/Echo", new Uint8Array(1000)))).length).toBe(1000);
});

test("a response above the send limit fails with grpc-go's message", async () => {
  const { clock, server, connect } = setup({ maxSendBytes: 10 });
  server.unary("/t.S/Echo", (call) => call.respond(new Uint8Array(11)));
  const client = connect();
  await expect(outcome(clock, client.unary("/t.S/Echo", bytes("")))).rejects.toMatchObject({
    code: Code.ResourceExhausted,
    message: "grpc: trying to send message larger than max (11 vs. 10)",
  });
});

test("a deadline cancels the handler and returns DeadlineExceeded; a late response is ignored", async () => {
  const { clock, server, connect } = setup();
  let cancelled = 0;
  let late: (() => void) | undefined;
  server.unary("/t.S/Slow", (call) => {
    expect(call.deadline).toBe(clock.monotonic() + 500);
    call.onCancel(() => cancelled++);
    late = () => call.respond(bytes("late"));
  });
  // The timeout is set as metadata, so the client has no timer and the status comes from the server.
  const client = connect();
  const call = client.unary("/t.S/Slow", bytes(""), { metadata: { "grpc-timeout": "500m" } });
  call.catch(() => undefined);
  await clock.advanceAsync(499);
  expect(cancelled).toBe(0);
  await clock.advanceAsync(40);
  expect(cancelled).toBe(1);
  await expect(call).rejects.toMatchObject({ code: Code.DeadlineExceeded, message: "context deadline exceeded" });
  late?.();
  expect(server.methods[0].handled[Code.DeadlineExceeded]).toBe(1);
  expect(server.methods[0].handled[Code.OK]).toBe(0);
});

test("a malformed or expired timeout is rejected without calling the handler", async () => {
  const { clock, server, connect } = setup();
  let calls = 0;
  server.unary("/t.S/Echo", () => calls++);
  const client = connect();
  const outcomeOf = (timeout: string): Promise<unknown> =>
    outcome(clock, client.unary("/t.S/Echo", bytes(""), { metadata: { "grpc-timeout": timeout } })).catch(
      (error: GrpcError) => [error.code, error.message],
    );
  expect(await outcomeOf("0n")).toEqual([Code.DeadlineExceeded, "context deadline exceeded"]);
  expect((await outcomeOf("5x")) as unknown[]).toEqual([
    Code.Internal,
    'malformed grpc-timeout: transport: timeout unit is not recognized: "5x"',
  ]);
  expect(calls).toBe(0);
});

test("a client that cancels or disconnects cancels the handler once", async () => {
  const { clock, server, near, connect } = setup();
  let cancelled = 0;
  server.unary("/t.S/Hang", (call) => call.onCancel(() => cancelled++));
  const client = connect();
  const controller = new AbortController();
  const first = client.unary("/t.S/Hang", bytes(""), { signal: controller.signal });
  first.catch(() => undefined);
  await clock.settle();
  controller.abort();
  await expect(first).rejects.toMatchObject({ code: Code.Canceled, message: "context canceled" });
  await clock.settle();
  expect(cancelled).toBe(1);
  const second = client.unary("/t.S/Hang", bytes(""));
  second.catch(() => undefined);
  await clock.settle();
  near.destroy();
  await clock.settle();
  await expect(second).rejects.toMatchObject({ code: Code.Unavailable });
  expect(cancelled).toBe(2);
  expect(server.connectionCount).toBe(0);
  expect(clock.pendingTimers).toBe(0);
});

test("metadata is visible to the handler, binary values as base64", async () => {
  const { clock, server, connect } = setup();
  server.unary("/t.S/Meta", (call) => {
    call.respond(bytes(`${call.metadata("token")} ${call.metadata("none")} ${call.metadata("x-bin")}`));
  });
  const client = connect();
  const response = await outcome(
    clock,
    client.unary("/t.S/Meta", bytes(""), { metadata: { token: "abc.1", "x-bin": "aGk" } }),
  );
  expect(text(response)).toBe("abc.1 undefined aGk");
});

test("a bidirectional stream carries messages both ways and ends with OK", async () => {
  const { clock, server, connect } = setup();
  let closed = 0;
  server.bidi("/t.S/Chat", (call) => {
    call.onMessage((message) => call.sendParts([bytes("<"), new Uint8Array(message), bytes(">")], message.length + 2));
    call.onHalfClose(() => call.end());
    call.onClose(() => closed++);
  });
  const client = connect();
  const stream = client.stream("/t.S/Chat");
  const received: string[] = [];
  const reading = (async () => {
    for await (const message of stream) received.push(text(message));
  })();
  await outcome(clock, stream.send(bytes("a")));
  await outcome(clock, stream.send(bytes("b")));
  stream.halfClose();
  await outcome(clock, reading);
  expect(received).toEqual(["<a>", "<b>"]);
  expect(closed).toBe(1);
});

test("a shared message reaches every call, also when it is queued for flow control", async () => {
  const { clock, server, connect } = setup();
  const count = 1000;
  const shared = new SharedMessage([bytes("a".repeat(300)), bytes("b")], 301);
  server.bidi("/t.S/Shared", (call) => {
    for (let index = 0; index < count; index++) call.sendShared(shared);
    call.end();
  });
  const expected = "a".repeat(300) + "b";
  const client = connect();
  const read = async (): Promise<void> => {
    let received = 0;
    for await (const message of client.stream("/t.S/Shared")) {
      expect(text(message)).toBe(expected);
      received++;
    }
    expect(received).toBe(count);
  };
  await outcome(clock, Promise.all([read(), read(), read()]));
});

test("a stream that fails delivers its queued messages, then the status", async () => {
  const { clock, server, connect } = setup();
  server.serverStream("/t.S/List", (call, request) => {
    call.send(new Uint8Array(request));
    call.send(new Uint8Array(100_000));
    call.fail(Code.Unavailable, "etcdserver: no leader");
  });
  const client = connect();
  const stream = client.stream("/t.S/List");
  void stream.send(bytes("q"));
  stream.halfClose();
  const sizes: number[] = [];
  const reading = (async () => {
    for await (const message of stream) sizes.push(message.length);
  })();
  await expect(outcome(clock, reading)).rejects.toMatchObject({
    code: Code.Unavailable,
    message: "etcdserver: no leader",
  });
  expect(sizes).toEqual([1, 100_000]);
});

test("send returns false while the reader is slow, and onDrain resumes the producer", async () => {
  const { clock, server, far, connect } = setup();
  let sent = 0;
  let peak = 0;
  server.serverStream("/t.S/Flood", (call) => {
    const produce = (): void => {
      while (sent < 200) {
        sent++;
        const more = call.send(new Uint8Array(50_000));
        peak = Math.max(peak, call.bufferedBytes);
        if (!more) return;
      }
      call.end();
    };
    call.onDrain(produce);
    produce();
  });
  const client = connect();
  await clock.settle();
  far.stalled = true;
  const stream = client.stream("/t.S/Flood");
  void stream.send(bytes("q"));
  stream.halfClose();
  await clock.settle();
  const before = sent;
  expect(before).toBeLessThan(200);
  expect(peak).toBeLessThan(200_000);
  far.flow();
  let count = 0;
  const reading = (async () => {
    for await (const _ of stream) count++;
  })();
  await outcome(clock, reading);
  expect(count).toBe(200);
});

test("streamed messages larger than the window reach a waiting client, and all credit is returned", async () => {
  const { clock, server, connect } = setup();
  server.serverStream("/t.S/Large", (call) => {
    for (let each = 0; each < 5; each++) {
      call.send(new Uint8Array(9_000_000).fill(each));
      call.send(new Uint8Array(10).fill(each));
    }
    call.end();
  });
  const stream = connect().stream("/t.S/Large");
  void stream.send(bytes("q"));
  stream.halfClose();
  const seen: number[][] = [];
  const reading = (async () => {
    for await (const message of stream) seen.push([message.length, message[0], message.at(-1)!]);
  })();
  await outcome(clock, reading);
  expect(seen).toEqual(
    [0, 1, 2, 3, 4].flatMap((each) => [
      [9_000_000, each, each],
      [10, each, each],
    ]),
  );
});

test("a client that does not consume a stream blocks the server through flow control", async () => {
  const { clock, server, connect } = setup();
  let sent = 0;
  server.serverStream("/t.S/Flood", (call) => {
    const produce = (): void => {
      let more = true;
      while (more) {
        sent++;
        more = call.send(new Uint8Array(100_000));
      }
    };
    call.onDrain(produce);
    produce();
  });
  const stream = connect().stream("/t.S/Flood");
  void stream.send(bytes("q"));
  stream.halfClose();
  await clock.settle();
  expect(sent).toBeGreaterThan(30);
  expect(sent).toBeLessThan(60); // the 4 MiB window plus the send queue
  stream.cancel();
  await clock.settle();
});

test("drain lets running calls finish, refuses new connections, and resolves", async () => {
  const { clock, server, connect } = setup();
  let respond: (() => void) | undefined;
  server.unary("/t.S/Slow", (call) => {
    respond = () => call.respond(bytes("done"));
  });
  const client = connect();
  const call = client.unary("/t.S/Slow", bytes(""));
  await clock.settle();
  let drained = false;
  void server.drain().then(() => {
    drained = true;
  });
  await clock.settle();
  expect(client.usable).toBe(false);
  expect(drained).toBe(false);
  respond?.();
  expect(text(await outcome(clock, call))).toBe("done");
  await clock.advanceAsync(1000);
  expect(drained).toBe(true);
  const [near, far] = connectionPair(clock);
  server.handleConnection(far);
  await clock.settle();
  expect(near.destroyed).toBe(true);
});

test("an idle connection is pinged, and closed if the ping is not acknowledged", async () => {
  const { clock, server, near, connect } = setup({ keepaliveIntervalMs: 10_000, keepaliveTimeoutMs: 5000 });
  server.unary("/t.S/Echo", (call) => call.respond(bytes("")));
  connect();
  await clock.advanceAsync(60_000);
  expect(server.connectionCount).toBe(1); // the client acknowledges pings
  near.stalled = true;
  await clock.advanceAsync(20_000);
  expect(server.connectionCount).toBe(0);
});

test("the client queues calls above the server's stream limit", async () => {
  const { clock, server, connect } = setup({ maxConcurrentStreams: 2 });
  let running = 0;
  let peak = 0;
  server.unary("/t.S/Echo", (call) => {
    peak = Math.max(peak, ++running);
    clock.nextIteration(() => {
      running--;
      call.respond(bytes("ok"));
    });
  });
  const client = connect();
  await clock.settle();
  const responses = await outcome(
    clock,
    Promise.all(Array.from({ length: 20 }, () => client.unary("/t.S/Echo", bytes("")))),
  );
  expect(responses.length).toBe(20);
  expect(peak).toBe(2);
});

test("a cancelled chunked response requests no further chunk and calls done once", async () => {
  const { clock, server, connect } = setup();
  let chunkRequests = 0;
  let ends = 0;
  server.unary("/t.S/Big", (call) => {
    call.respondChunked(
      1_000_000_000,
      (maxBytes) => {
        chunkRequests++;
        return new Uint8Array(maxBytes);
      },
      () => ends++,
    );
  });
  // A streaming call that is not read returns no credit, so the response stalls partway.
  const stream = connect().stream("/t.S/Big");
  void stream.send(bytes(""));
  await clock.settle();
  expect(chunkRequests).toBeGreaterThan(10);
  expect(chunkRequests).toBeLessThan(100);
  expect(ends).toBe(0);
  const before = chunkRequests;
  stream.cancel();
  await clock.settle();
  expect(ends).toBe(1);
  expect(chunkRequests).toBe(before);
});

test("a producer that ends before the declared size fails its call, not the connection", async () => {
  const { clock, server, connect } = setup();
  let ends = 0;
  server.unary("/t.S/Short", (call) => {
    let given = false;
    call.respondChunked(
      100,
      () => {
        if (given) return undefined;
        given = true;
        return new Uint8Array(10);
      },
      () => ends++,
    );
  });
  server.unary("/t.S/Echo", (call, request) => call.respond(new Uint8Array(request)));
  const client = connect();
  await expect(outcome(clock, client.unary("/t.S/Short", bytes("")))).rejects.toMatchObject({ code: Code.Internal });
  expect(ends).toBe(1);
  expect(text(await outcome(clock, client.unary("/t.S/Echo", bytes("on"))))).toBe("on");
});

test("a large response is sent in slices, so a later small response does not wait for it", async () => {
  const { clock, server, connect } = setup();
  const order: string[] = [];
  server.unary("/t.S/Echo", (call, request) => call.respond(new Uint8Array(request)));
  const client = connect();
  await clock.settle();
  const long = client.unary("/t.S/Echo", new Uint8Array(2_000_000)).then(() => order.push("long"));
  const short = client.unary("/t.S/Echo", bytes("s")).then(() => order.push("short"));
  await outcome(clock, Promise.all([long, short]));
  expect(order).toEqual(["short", "long"]);
});
