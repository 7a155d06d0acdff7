import * as fc from "fast-check";
import { expect, test } from "vitest";
import { decodeName, decodeWithNames, encodeName, encodeWithNames } from "./exact-names.ts";
import { AuthUserGrantRoleRequest } from "./gen/etcdserverpb/rpc.ts";

test("a name with arbitrary bytes survives encoding and decoding", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200, size: "max" }), (bytes) => {
      const encoded = encodeWithNames(AuthUserGrantRoleRequest, { user: decodeName(bytes), role: "r" });
      const { user } = decodeWithNames(AuthUserGrantRoleRequest, encoded);
      expect([...encodeName(user)]).toEqual([...bytes]);
    }),
  );
});

test("valid UTF-8 decodes to ordinary text, including a byte order mark", () => {
  for (const name of ["root", "\ufeffjosé", "\ufffd", "💩"]) {
    expect(decodeName(Buffer.from(name))).toBe(name);
    expect(encodeName(name)).toEqual(Buffer.from(name));
  }
});

test("unpaired surrogates from a token or a certificate cannot alias a valid name", () => {
  expect(encodeName("\udc72oot").toString()).toBe("\ufffdoot");
  expect(encodeName("jos\udcc3\udca9").toString()).toBe("jos\ufffd\ufffd");
});
