/** The features of the API, through gRPC, `grpc-proxy`, the JSON gateway and the client library. */
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import type * as Library from "../../src/client/api/index.ts";
import { type Method, methods } from "../../src/client/methods.ts";
import { WatchRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { connect } from "../connect.ts";
import { callOptions, forEach } from "../database.ts";
import { keyAt, part, parts, type Site } from "./site.ts";

const gatewayPaths = {
  range: "kv/range",
  put: "kv/put",
  txn: "kv/txn",
  deleteRange: "kv/deleterange",
  leaseGrant: "lease/grant",
  leaseRevoke: "lease/revoke",
  status: "maintenance/status",
  userAdd: "auth/user/add",
  userDelete: "auth/user/delete",
};

interface Api extends Disposable {
  call(method: keyof typeof gatewayPaths, request: object): Promise<unknown>;
  /** Resolves after that many events. */
  watch(createRequest: object, events: number): Promise<void>;
}

const callers = 16;
const calls = 2_000;
const bytes = (text: string): Buffer => Buffer.from(text);
const partRange = { key: bytes(part), rangeEnd: bytes(part.replace(/\/$/, "0")) };
const valueOf = (site: Site): Buffer => Buffer.alloc(site.valueBytes, "v");
const each = (task: (index: number) => Promise<unknown>): Promise<void> => forEach(calls, callers, task);

export function grpcApi(port: number): Api {
  const client = connect(port);
  return {
    call(name, request) {
      const method = methods[name] as Method<object, unknown>;
      return client.call(method, method.request.fromPartial(request), callOptions);
    },
    async watch(createRequest, events) {
      const stream = await client.open(methods.watch, callOptions);
      await stream.send(WatchRequest.fromPartial({ createRequest }));
      for await (const response of stream) if ((events -= response.events.length) <= 0) return;
      throw new Error("the watch ended early");
    },
    [Symbol.dispose]: () => client.close(),
  };
}

export function gatewayApi(port: number): Api {
  async function post(path: string, request: object): Promise<Response> {
    const body = JSON.stringify(request, function (this: Record<string, unknown>, name, value: unknown) {
      if (Buffer.isBuffer(this[name])) return this[name].toString("base64");
      return typeof value === "bigint" ? String(value) : value;
    });
    const response = await fetch(`http://127.0.0.1:${port}/v3/${path}`, { method: "POST", body });
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
    return response;
  }
  return {
    call: async (method, request) => (await post(gatewayPaths[method], request)).bytes(),
    async watch(createRequest, events) {
      // Each event has two objects, and each line three more.
      let objects = 0;
      for await (const chunk of (await post("watch", { createRequest })).body!) {
        const text = Buffer.from(chunk).toString("latin1");
        objects += text.split("{").length - 1 - 3 * (text.split("\n").length - 1);
        if (objects === 2 * events && text.endsWith("\n")) return;
      }
      throw new Error("the watch ended early");
    },
    [Symbol.dispose]() {},
  };
}

export const requests: Record<string, (api: Api, site: Site) => Promise<unknown>> = {
  get: (api, { keys }) => each((index) => api.call("range", { key: bytes(keyAt((index * 7919) % keys)) })),
  list: (api) => api.call("range", partRange),
  pages: (api) => forEach(50, 1, () => api.call("range", { ...partRange, limit: 500n })),
  watch: (api, { keys }) => api.watch({ ...partRange, startRevision: 1n }, keys / parts),
  write: (api, site) =>
    each(async (index) => {
      const pair = { key: bytes(`/scratch/${index}`), value: valueOf(site) };
      if (index % 2 === 0) return api.call("put", pair);
      await api.call("txn", { success: [{ requestPut: pair }] });
      return api.call("deleteRange", { key: pair.key });
    }),
  lease: (api) =>
    each(async (index) => {
      await api.call("leaseGrant", { ID: BigInt(index + 1), TTL: 600n });
      await api.call("leaseRevoke", { ID: BigInt(index + 1) });
    }),
  status: (api) => each(() => api.call("status", {})),
  // A login computes the same hash, but would need authentication for all other features.
  password: (api) =>
    forEach(10, 1, async (index) => {
      await api.call("userAdd", { name: "user", password: `password ${index}` });
      await api.call("userDelete", { name: "user" });
    }),
};

type LibraryClient = Awaited<ReturnType<typeof Library.connect>>;

/** Loads the package that the site's programs belong to. */
export function libraryClient({ programs, member }: Site): Promise<LibraryClient> {
  const load = createRequire(join(dirname(programs.etcd), "..", "package.json"));
  return (load("quorate/client") as typeof Library).connect({ endpoints: `http://127.0.0.1:${member.port}` });
}

async function take(items: AsyncIterable<unknown>, count: number): Promise<void> {
  for await (const _ of items) if (--count === 0) return;
  throw new Error(`${count} items are missing`);
}

export const libraryCalls: Record<string, (client: LibraryClient, site: Site) => Promise<unknown>> = {
  get: (client, { keys }) => each((index) => client.get(keyAt((index * 7919) % keys))),
  list: async (client, { keys }) => take(await client.list({ prefix: part }), keys / parts),
  watch: async (client, { keys }) => take(await client.watch({ prefix: part }, { fromRevision: 1 }), keys / parts),
  write: (client, site) => each((index) => client.put(`/scratch/${index}`, valueOf(site))),
  lock: (client) => forEach(200, callers, async (index) => (await client.lock(`/lock/${index % 4}`)).release()),
};
