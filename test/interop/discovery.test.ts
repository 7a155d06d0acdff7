/**
 * Bootstraps a mixed cluster of quorate and upstream members through a discovery service of either implementation, and
 * through DNS.
 */
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { get, put, withClient } from "../support/client.ts";
import { DiscoveryFixture, mayServeDns, namesAt, zoneOfThree } from "../support/discovery.ts";
import { program, runAsync } from "../support/process.ts";
import { V2Service } from "../support/v2-service.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "discovery"), () => {
  let discovery: DiscoveryFixture;
  beforeEach(() => {
    discovery = new DiscoveryFixture();
  });
  afterEach(() => discovery.close());

  async function expectOneCluster(): Promise<void> {
    for (const member of discovery.members) expect(await member.waitUntilReady()).toBe(true);
    const [first, second, third] = discovery.members.map(({ endpoint }) => endpoint);
    expect(await namesAt(first)).toEqual(["m1", "m2", "m3"]);
    await withClient(second, (client) => put(client, "k", "found"));
    expect(await withClient(third, (client) => get(client, "k"))).toBe("found");
  }

  test.each(["upstream", "quorate"] as const)(
    "a mixed cluster bootstraps through a discovery service run by %s",
    async (kind) => {
      const { etcd } = requireUpstreamEtcd("3.6");
      await discovery.openRegistry(kind === "upstream" ? etcd : undefined, "mixed", "3");
      await discovery.register("m1", "mixed");
      await discovery.register("m2", "mixed", etcd);
      await discovery.register("m3", "mixed");
      await expectOneCluster();
      for (const command of [etcd, undefined]) {
        const late = await discovery.register(
          `late-${command === undefined ? "quorate" : "upstream"}`,
          "mixed",
          command,
        );
        expect(await late.exit()).toBe(1);
        expect(late.lines.join("\n")).toContain("failed to join discovery cluster (discovery: cluster is full)");
      }
    },
  );

  test.skipIf(!mayServeDns())(
    "a mixed cluster bootstraps from SRV records, and either etcdctl discovers it",
    async () => {
      const { etcd, etcdctl } = requireUpstreamEtcd("3.6");
      const { ports, zone } = await zoneOfThree();
      await discovery.openDns(zone);
      await discovery.startBySrv("m1", ports[0], { command: etcd });
      await discovery.startBySrv("m2", ports[1]);
      await discovery.startBySrv("m3", ports[2]);
      await expectOneCluster();
      for (const tool of [etcdctl, program("etcdctl")]) {
        const result = await runAsync(discovery.withDns(tool), ["--discovery-srv=quorate.test", "get", "k"]);
        expect(result).toMatchObject({ code: 0, stdout: "k\nfound\n" });
      }
      const withoutRecords = async (tool: string): Promise<string | undefined> => {
        const { code, stderr } = await runAsync(discovery.withDns(tool), ["--discovery-srv=nobody.test", "get", "k"]);
        expect(code).not.toBe(0);
        return /^Error: .*$/m.exec(stderr)?.[0];
      };
      expect(await withoutRecords(program("etcdctl"))).toBe(await withoutRecords(etcdctl));
    },
  );

  test("a mixed cluster bootstraps through a v2 discovery service", async () => {
    const { etcd } = requireUpstreamEtcd("3.6");
    const service = await V2Service.start();
    try {
      service.set("/token/_config/size", "3");
      await discovery.registerAtV2("m1", `${service.url}/token`);
      await discovery.registerAtV2("m2", `${service.url}/token`, etcd);
      await discovery.registerAtV2("m3", `${service.url}/token`);
      await expectOneCluster();
    } finally {
      await service.close();
    }
  });

  test("quorate logs the same v2 discovery errors as upstream", async () => {
    const { etcd } = requireUpstreamEtcd("3.6");
    const service = await V2Service.start();
    try {
      service.set("/full/_config/size", "1");
      service.set("/full/abc", "other=http://127.0.0.1:1");
      service.set("/odd/_config/size", "three");
      service.set("/names/_config/size", "2");
      service.set("/names/abc", "m=http://127.0.0.1:1");
      service.set("/urls/_config/size", "2");
      service.set("/urls/abc", "other=nonsense");
      const loggedErrors = async (command: string | undefined, token: string): Promise<string[]> => {
        // The outcome depends on the order of events, not on timing. Upstream does not panic here; both exit with 1.
        const folder = `m-${token}-${command === undefined ? "quorate" : "upstream"}`;
        const member = await discovery.registerAtV2(folder, `${service.url}/${token}`, command, ["--name=m"]);
        expect(await member.exitWithinTimeout()).toBe(1);
        const lines = member.lines.map((line) => JSON.parse(line) as Record<string, unknown>);
        return lines
          .filter(({ msg }) => /discovery token|duplicated name|has been registered|cURL/.test(String(msg)))
          .map(({ level, msg, error }) => `${String(level)} ${String(msg)} ${String(error)}`.replace(/\[\d+\]/, "[n]"));
      };
      for (const token of ["full", "odd", "unknown", "names", "urls"]) {
        const upstream = await loggedErrors(etcd, token);
        expect(upstream.length).toBeGreaterThan(0);
        // A second registration would wait for upstream's earlier one, so quorate gets fresh tokens below.
        if (token === "names" || token === "urls") continue;
        expect(await loggedErrors(undefined, token)).toEqual(upstream);
      }
      service.set("/names2/_config/size", "2");
      service.set("/names2/abc", "m=http://127.0.0.1:1");
      expect((await loggedErrors(undefined, "names2")).join()).toContain(
        "member with duplicated name has already been registered",
      );
      service.set("/urls2/_config/size", "2");
      service.set("/urls2/abc", "other=nonsense");
      expect((await loggedErrors(undefined, "urls2")).join()).toContain("(discovery: invalid URL)");
    } finally {
      await service.close();
    }
  });
});
