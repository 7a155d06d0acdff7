/** The source address of a member's connections to its peers. */
import { createServer, type AddressInfo } from "node:net";
import { expect, test } from "vitest";
import { Url } from "../../base/url.ts";
import { createNodePlatform, createStderrLogger } from "../../platform/node/index.ts";
import { memberConfig } from "../../server/contract/config.ts";
import { peerDial } from "../../server/cluster/peer-dial.ts";
import { peerLocalAddressOf } from "./local-address.ts";

const log = createStderrLogger("fatal");

test.each([
  [["http://10.0.0.7:2380"], "10.0.0.7"],
  [["https://m1.example.com:2380", "https://[2001:db8::7]:2380"], "2001:db8::7"],
  [["http://127.0.0.1:2380", "http://0.0.0.0:2380", "http://[::1]:2380", "http://192.0.2.1:99999"], "192.0.2.1"],
  [["http://127.9.9.9:2380", "http://localhost:2380", "http://[::]:2380"], undefined],
])("the local address for %j is %s", (urls, expected) => {
  expect(peerLocalAddressOf({ "initial-advertise-peer-urls": urls }, log)).toBe(expected);
});

test("peers are dialed from the local address", async () => {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as AddressInfo;
  const sourceAddress = new Promise<string | undefined>((resolve) => {
    server.once("connection", (socket) => {
      resolve(socket.remoteAddress);
      socket.destroy();
    });
  });
  const config = memberConfig({ dataDir: "unused", peerLocalAddress: "127.0.0.7" });
  const dial = peerDial(config, createNodePlatform({ log }));
  const connection = await dial(Url.parse(`http://127.0.0.1:${port}`), { host: "127.0.0.1", port }, 5000);
  expect(await sourceAddress).toBe("127.0.0.7");
  connection.destroy();
  server.close();
});
