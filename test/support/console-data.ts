/** Data for the tests of the console. */
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { Permission_Type } from "../../src/wire/gen/authpb/auth.ts";
import { bytes } from "./client.ts";

/** A Secret as `kubectl apply` leaves it, with its content also in an annotation. */
export function secretValue(password: string): string {
  const applied = JSON.stringify({ kind: "Secret", stringData: { password } });
  return JSON.stringify({
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: "db", annotations: { "kubectl.kubernetes.io/last-applied-configuration": applied } },
    data: { password: btoa(password) },
  });
}

/** Enables authentication for `root:root` and for `alice:alice`, who may read `/team/a/` and `/shared/motd`. */
export async function restrictUsers(client: Client): Promise<void> {
  for (const name of ["root", "alice"]) {
    await client.call(methods.userAdd, { name, password: name });
    await client.call(methods.roleAdd, { name });
    await client.call(methods.userGrantRole, { user: name, role: name });
  }
  for (const [key, rangeEnd] of [
    ["/team/a/", "/team/a0"],
    ["/shared/motd", ""],
  ]) {
    const perm = { permType: Permission_Type.READ, key: bytes(key), rangeEnd: bytes(rangeEnd) };
    await client.call(methods.roleGrantPermission, { name: "alice", perm });
  }
  await client.call(methods.authEnable, {});
}
