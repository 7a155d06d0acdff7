import { describe, expect, test } from "vitest";
import { call, ServiceMember } from "../../../test/support/service-member.ts";
import { promised } from "../../base/promised.ts";
import { methods } from "../../client/methods.ts";
import { AuthRoleAddRequest, AuthUserAddRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { noCall } from "../contract/member.ts";

const longest = "é".repeat(16_384);
const tooLong = `${longest}a`;
const options = { noPassword: true };

describe.each([
  {
    kind: "authUserAdd",
    add: ({ client }, name) => call(client, methods.userAdd, { name, options }),
    entry: AuthUserAddRequest.encode(AuthUserAddRequest.create({ name: tooLong, options })).finish(),
  },
  {
    kind: "authRoleAdd",
    add: ({ client }, name) => call(client, methods.roleAdd, { name }),
    entry: AuthRoleAddRequest.encode({ name: tooLong }).finish(),
  },
] as const satisfies readonly Case[])("$kind", ({ kind, add, entry }) => {
  test("a name that exceeds the database's key size is not proposed, because it would stop upstream members", async () => {
    const running = await ServiceMember.start();
    const connection = running.connect();
    await running.run(add(connection, longest));
    const { commitIndex } = running.member.raft;
    await expect(running.run(add(connection, tooLong))).rejects.toThrow("name is longer than 32768 bytes");
    expect(running.member.raft.commitIndex).toBe(commitIndex);
    await running.run(running.member.backend.commit());
  });

  test("a committed entry with such a name is rejected and changes nothing", async () => {
    const running = await ServiceMember.start();
    const { member } = running;
    const { revision } = member.auth;
    await expect(
      running.run(promised((done) => member.propose(kind, entry, (error) => done(error), noCall))),
    ).rejects.toThrow("name is longer");
    await running.run(member.backend.commit());
    expect(member.auth.revision).toBe(revision);
  });
});

interface Case {
  readonly kind: string;
  readonly add: (connection: ReturnType<ServiceMember["connect"]>, name: string) => Promise<unknown>;
  readonly entry: Uint8Array;
}
