/** Limits on the size of names, passwords and tokens. */
import { methods } from "../../../src/client/methods.ts";
import { KiB, type Row } from "./row.ts";

const password = "password";

export const authRows: readonly Row[] = [
  ...[
    { name: "User name", method: methods.userAdd },
    { name: "Role name", method: methods.roleAdd },
  ].map(({ name, method }): Row => ({
    name,
    documentedAs: "User or role name",
    limit: 32 * KiB,
    ownError: "name is longer than 32768 bytes",
    requiresOwnError: true,
    upstreamError: /connection closed/,
    run: (target, bytes) => target.client().call<unknown, unknown>(method, { name: "n".repeat(bytes), password }),
  })),
  {
    name: "Password",
    limit: 72,
    sharedError: /password length exceeds 72 bytes/,
    run: (target, bytes) => target.client().call(methods.userAdd, { name: "user", password: "p".repeat(bytes) }),
  },
  {
    name: "JWT",
    limit: 16 * KiB,
    // A token grows only with its user's name, which has its own limit.
    factors: [1.1, 2.5],
    hasJwt: true,
    ownError: "invalid auth token",
    requiresOwnError: true,
    async run(target, bytes) {
      const client = target.client();
      const longName = "n".repeat(Math.ceil((bytes * 3) / 4));
      const login = async (name: string): Promise<object> => {
        const { token } = await client.call(methods.authenticate, { name, password });
        return { token };
      };
      for (const name of ["root", longName]) {
        await client.call(methods.userAdd, { name, password });
        await client.call(methods.userGrantRole, { user: name, role: "root" });
      }
      await client.call(methods.authEnable, {});
      try {
        await client.call(methods.range, { key: Buffer.from("k") }, await login(longName));
      } finally {
        await client.call(methods.authDisable, {}, await login("root"));
      }
    },
  },
];
