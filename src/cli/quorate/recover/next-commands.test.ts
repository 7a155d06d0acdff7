import { expect, test } from "vitest";
import { nextCommands } from "./next-commands.ts";
import type { NewMember, Plan } from "../../../tools/recovery/plan.ts";

function planOf(...members: readonly Partial<NewMember>[]): Plan {
  return {
    version: 1,
    isReady: true,
    oldClusterId: "a",
    newClusterId: "b",
    token: "t",
    revision: 1,
    members: members.map((member, at) => ({
      name: `m${at + 1}`,
      peerUrls: [`https://10.0.0.${at + 1}:2380`],
      clientUrls: [`http://m${at + 1}.example.com:2379`],
      dataDir: `/data/recovered/m${at + 1}`,
      isInPlace: false,
      ...member,
    })),
  };
}

test("members without a known machine get the paths and SSH options of the known machines", () => {
  const reach = { ssh: ["ssh", "-p", "22"], isSudo: true };
  const home = { host: "me@node2", reach, dataDir: "/data", walDir: "/fast log" };
  const [own, second, third] = nextCommands(
    planOf({ dataDir: "/data", isInPlace: true, walDir: "/fast log" }, { home }, {}),
    [],
  );
  expect(own).toEqual({
    name: "m1",
    copy: undefined,
    start:
      "etcd --name=m1 --data-dir=/data '--wal-dir=/fast log' --listen-peer-urls=https://10.0.0.1:2380 " +
      "--initial-advertise-peer-urls=https://10.0.0.1:2380 --listen-client-urls=http://0.0.0.0:2379 " +
      "--advertise-client-urls=http://m1.example.com:2379",
  });
  const flags = "'--wal-dir=/fast log' '--ssh=ssh -p 22' --sudo";
  expect(second.copy).toBe(`quorate recover send /data/recovered/m2 me@node2:/data ${flags}`);
  expect(third.copy).toBe(`quorate recover send /data/recovered/m3 me@10.0.0.3:/data ${flags}`);
});

test("without TLS flags, the start command has placeholders for the certificates", () => {
  const [{ copy, start }] = nextCommands(planOf({}), undefined);
  expect(copy).toBe("quorate recover send /data/recovered/m1 10.0.0.1:/var/lib/etcd");
  expect(start).toMatch(
    /m1.example.com:2379 --peer-cert-file=PEER_CERT --peer-key-file=PEER_KEY --peer-trusted-ca-file=PEER_CA --peer-client-cert-auth$/,
  );
});
