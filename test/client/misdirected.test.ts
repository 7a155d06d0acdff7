/** An endpoint that speaks HTTP/2 but is not a member, such as a misrouted ingress. */
import { once } from "node:events";
import { createServer } from "node:http2";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { connect } from "../../src/client/api/index.ts";
import { eventually } from "../support/eventually.ts";
import {
  defaultTimeoutMs as timeoutMs,
  removeFolder,
  ServerProcess,
  temporaryFolder,
  freePorts,
} from "../support/process.ts";

test("its error is reported while there is no member, and then the member is used", async () => {
  const ingress = createServer((_, response) => void response.writeHead(404).end()).listen(0, "127.0.0.1");
  ingress.on("sessionError", () => undefined);
  onTestFinished(() => void ingress.close());
  await once(ingress, "listening");
  const [port, peer] = await freePorts(2);
  const endpoints = [(ingress.address() as AddressInfo).port, port].map((each) => `127.0.0.1:${each}`);
  let connections = 0;
  await using client = await connect({ endpoints, timeoutMs, onConnection: (event) => ({ connections } = event) });
  await expect(client.put("k", "v")).rejects.toMatchObject({ name: "EtcdError", code: "Unimplemented" });

  const folder = temporaryFolder();
  const server = await ServerProcess.start({ dataDir: join(folder, "data"), ports: { client: port, peer } });
  onTestFinished(() => server.kill().then(() => removeFolder(folder)));
  await eventually("the member is used", () => connections === 2 && client.put("k", "v").then(() => true));
  expect(await client.get("k")).toMatchObject({ value: "v" });
});
