import { expect, test } from "vitest";
import { outcomeOf, startServedCluster } from "../../../test/support/served-cluster.ts";
import { methods } from "../../client/methods.ts";

const bytes = (text: string): Buffer => Buffer.from(text);
const put = { requestPut: { key: bytes("w") } };
const range = (key: string): object => ({ requestRange: { key: bytes(key) } });

test("a request in flight while authentication is enabled is decided for the user of its certificate", async () => {
  const tls = { verified: true, commonName: "user", alpn: "h2" };
  const { cluster, leader, follower } = await startServedCluster({ clientCertAuth: true }, tls);
  for (const name of ["root", "user"]) {
    await leader.call(methods.userAdd, { name, options: { noPassword: true } });
    await leader.call(methods.roleAdd, { name });
    await leader.call(methods.userGrantRole, { user: name, role: name });
  }
  await leader.call(methods.roleGrantPermission, { name: "user", perm: { permType: 2, key: bytes("w") } });
  await cluster.scheduler.runFor(300);
  const resume = follower.pauseApply();
  await leader.call(methods.authEnable, {});
  const outcomes = [
    follower.send(methods.put, { key: bytes("w") }),
    follower.send(methods.put, { key: bytes("secret") }),
    follower.send(methods.txn, { success: [range("w"), put] }),
    // Applying does not check these ranges.
    follower.send(methods.txn, { success: [range("secret"), put] }),
    follower.send(methods.txn, { success: [range("secret"), { requestTxn: {} }] }),
  ].map(outcomeOf);
  await cluster.scheduler.runFor(100);
  resume();
  expect(await cluster.run(Promise.all(outcomes))).toEqual([
    "ok",
    "permission denied",
    "ok",
    "user name is empty",
    "permission denied",
  ]);
});
