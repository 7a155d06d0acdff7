import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { connect, put } from "../../../test/support/client.ts";
import { TestCluster } from "../../../test/support/cluster.ts";
import { replaysWithoutBlocking } from "./key-presence.ts";

test("an endpoint that is still connecting may be an upstream member", async () => {
  const cluster = await TestCluster.bootstrap([undefined]);
  onTestFinished(() => cluster.close());
  const silent = createServer((socket) => socket.on("error", () => undefined).resume()).listen(0, "127.0.0.1");
  onTestFinished(() => void silent.close());
  await once(silent, "listening");
  const mayReplay = async (...others: string[]): Promise<boolean> => {
    const client = connect([cluster.members[0].endpoint, ...others]);
    onTestFinished(() => client.close());
    await put(client, "k", "v");
    return replaysWithoutBlocking(client, {});
  };
  expect(await mayReplay()).toBe(true);
  expect(await mayReplay(`http://127.0.0.1:${(silent.address() as AddressInfo).port}`)).toBe(false);
});
