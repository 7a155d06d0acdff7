/** HTTPS_PROXY, HTTP_PROXY and NO_PROXY in the tools. */
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "vitest";
import { ForwardProxy, proxiedHost } from "../support/forward-proxy.ts";
import {
  type RunResult,
  freePorts,
  program,
  removeFolder,
  runAsync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

let folder: string;
let server: ServerProcess;
let proxy: ForwardProxy;
/** Nothing listens here; the proxy maps it to the member. */
let closedPort: number;

beforeAll(async () => {
  folder = temporaryFolder();
  server = await ServerProcess.start({ dataDir: `${folder}/data` });
  [closedPort] = await freePorts(1);
});

beforeEach(() => {
  proxy = new ForwardProxy();
  proxy.routes.set(closedPort, server.port);
});

afterEach(() => proxy.close());

afterAll(async () => {
  await server.stop();
  removeFolder(folder);
});

function put(port: number, env: Record<string, string>, timeout = "30s"): Promise<RunResult> {
  return runAsync(
    program("etcdctl"),
    [`--endpoints=${proxiedHost}:${port}`, `--command-timeout=${timeout}`, "put", "a", "1"],
    env,
  );
}

test.each([
  ["http", "CONNECT"],
  ["socks5", "SOCKS"],
])("etcdctl authenticates to a proxy of type %s", async (scheme, method) => {
  const address = await (scheme === "http" ? proxy.listenHttp() : proxy.listenSocks());
  expect(await put(closedPort, { HTTPS_PROXY: `${scheme}://ann:p%40ss@${address}` })).toMatchObject({ stdout: "OK\n" });
  expect(proxy.requests).toContain(`${method} ${proxiedHost}:${closedPort}`);
  expect([...proxy.credentials]).toEqual(["ann:p@ss"]);
});

test("etcdctl honors NO_PROXY and ignores HTTP_PROXY", async () => {
  const address = await proxy.listenHttp();
  for (const env of [{ HTTP_PROXY: address }, { HTTPS_PROXY: address, NO_PROXY: proxiedHost }]) {
    expect(await put(server.port, env)).toMatchObject({ stdout: "OK\n" });
  }
  expect(proxy.requests).toEqual([]);
});

test.each(["deny", "hang"] as const)("etcdctl connects directly when the proxy fails: %s", async (verdict) => {
  proxy.policy = () => verdict;
  expect(await put(server.port, { HTTPS_PROXY: await proxy.listenHttp() })).toMatchObject({ stdout: "OK\n" });
  expect(proxy.requests).not.toEqual([]);
});

test("when both routes fail, the error names the proxy but not its password", async () => {
  proxy.policy = () => "deny";
  const address = await proxy.listenHttp();
  const { stderr } = await put(closedPort, { HTTPS_PROXY: `ann:secret@${address}` }, "2s");
  expect(stderr).toMatch(new RegExp(`proxy http://${address}: .*403 Forbidden.*ECONNREFUSED`));
  expect(stderr).not.toContain("secret");
});
