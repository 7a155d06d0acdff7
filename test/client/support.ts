/** Helpers for the tests of `quorate/client`. */
import { once } from "node:events";
import { prefixEnd } from "../../src/base/bytes.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { Permission_Type } from "../../src/wire/gen/authpb/auth.ts";

export async function collect<T>(items: AsyncIterable<T>, limit = Infinity): Promise<T[]> {
  const collected: T[] = [];
  for await (const item of items) if (collected.push(item) === limit) break;
  return collected;
}

/** Resolves with the signal's reason. */
export async function aborted(signal: AbortSignal): Promise<unknown> {
  if (!signal.aborted) await once(signal, "abort");
  return signal.reason;
}

/** Creates the users `root` and `app` with the password `secret`. `app` may read and write under `prefix`. */
export async function enableAuth(client: Pick<Client, "call">, prefix: string): Promise<void> {
  for (const name of ["root", "app"]) {
    await client.call(methods.userAdd, { name, password: "secret" });
    await client.call(methods.roleAdd, { name });
    await client.call(methods.userGrantRole, { user: name, role: name });
  }
  const key = Buffer.from(prefix);
  const perm = { permType: Permission_Type.READWRITE, key, rangeEnd: prefixEnd(key) };
  await client.call(methods.roleGrantPermission, { name: "app", perm });
  await client.call(methods.authEnable, {});
}
