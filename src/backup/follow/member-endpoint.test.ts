import { expect, test } from "vitest";
import { VirtualMachine } from "../../../test/support/virtual-machine.ts";
import type { Client } from "../../client/tools/client.ts";
import { StatusResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { MemberEndpoint } from "./member-endpoint.ts";

function statusOf(fields: Partial<StatusResponse>): Promise<unknown> {
  const client = {
    endpoints: ["127.0.0.1:2379"],
    channel: { resetBackoff: () => undefined },
    call: () => Promise.resolve({ ...StatusResponse.decode(new Uint8Array(0)), ...fields }),
  };
  return new MemberEndpoint(new VirtualMachine(1).boot(), client as unknown as Client).status();
}

test.each(["3.4.37", "3.8.0-alpha.0", "4.5.0", ""])("the untested version %j is refused", async (version) => {
  await expect(statusOf({ version })).rejects.toThrow("can follow only 3.5, 3.6, 3.7");
});

test("a learner is refused, and a voter of the same version is not", async () => {
  await expect(statusOf({ version: "3.6.18", isLearner: true })).rejects.toThrow("is a learner");
  await expect(statusOf({ version: "3.6.18" })).resolves.toBeDefined();
});
