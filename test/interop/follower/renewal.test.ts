/** The CA, the certificate and the key are replaced. A unit sees the host's files. A pod mounts each file, and must be restarted. */
import { copyFileSync, mkdirSync, renameSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { put } from "../../support/client.ts";
import { issueCertificates } from "../../support/cluster-tls.ts";
import { type ClusterMember, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { temporaryFolder } from "../../support/process.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "../upstream-etcd.ts";
import { retrying } from "../workload.ts";
import { FollowedCluster } from "./followed-cluster.ts";
import type { FollowerProcess } from "./follower-process.ts";

const names = ["cacert", "cert", "key"] as const;
type Install = (from: string, to: string) => void;

const installs = {
  overwrite: copyFileSync,
  rename: (from, to) => {
    copyFileSync(from, `${to}.new`);
    renameSync(`${to}.new`, to);
  },
  "keep a backup": (from, to) => {
    renameSync(to, `${to}.old`);
    copyFileSync(from, to);
  },
  link: (from, to) => {
    copyFileSync(from, `${from}.linked`);
    symlinkSync(`${from}.linked`, `${to}.new`);
    renameSync(`${to}.new`, to);
  },
} satisfies Record<string, Install>;

interface Scene {
  readonly member: ClusterMember;
  readonly follower: FollowerProcess;
  /** Starts the follower, and waits until it is healthy. */
  readonly start: () => Promise<void>;
  /** Issues everything again with a new CA, and restarts the member with it. */
  readonly renew: (install: Install) => Promise<void>;
}

async function sceneOf(kind: "unit" | "pod"): Promise<Scene> {
  const { etcd } = requireUpstreamEtcd("3.7");
  const folder = temporaryFolder();
  const tls = issueCertificates(folder);
  const site = new FollowedCluster(await TestCluster.plan(1, { folder, tls }), etcd);
  const [member] = site.cluster.members;
  for (const name of ["host", "pod"]) mkdirSync(join(folder, name));
  let renewals = 0;
  const renew = async (install: Install): Promise<void> => {
    const issued = join(folder, `renewal-${renewals++}`);
    mkdirSync(issued);
    const { authority, server } = issueCertificates(issued);
    const files = { cacert: authority.cert, ...server };
    const ofMember = { cacert: tls.authority.cert, ...tls.server };
    await member.stop();
    for (const name of names) {
      install(files[name], join(folder, "host", name));
      copyFileSync(files[name], ofMember[name]);
    }
    site.cluster.launch(member, { command: etcd });
    await eventually("the member serves", () => member.status());
  };
  await renew(installs.overwrite);
  for (const name of names) writeFileSync(join(folder, "pod", name), "");
  const flags = names.map((name) => `--${name}=${join(folder, kind === "pod" ? "pod" : "host", name)}`);
  const follower = await site.planFollower(member, flags);
  const script = `for name in ${names.join(" ")}; do mount --bind "$0/host/$name" "$0/pod/$name" || exit; done; exec "$@"`;
  const start = (): Promise<void> => {
    follower.start(kind === "pod" ? ["unshare", "--map-root-user", "--mount", "sh", "-c", script, folder] : []);
    return follower.caughtUp();
  };
  await start();
  return { member, follower, start, renew };
}

async function livez(follower: FollowerProcess): Promise<string> {
  const response = await fetch(`${follower.process?.endpoint}/livez`);
  return `${response.status} ${await response.text()}`;
}

describe.skipIf(upstreamEtcd("3.7") === undefined)(titleFor("3.7", "a follower with renewed certificates"), () => {
  test("loads them without a restart if it sees the host's directory", async () => {
    const { member, follower, renew } = await sceneOf("unit");
    for (const install of Object.values(installs)) {
      await renew(install);
      await member.withClient((client) => put(retrying(client), "key", ""));
      await follower.caughtUp();
      expect(await livez(follower)).toBe("200 ok\n");
    }
  });

  test("fails /livez if only new mounts would show them, and not because its member is down", async () => {
    const { member, follower, start, renew } = await sceneOf("pod");
    await member.stop();
    await eventually("it is unhealthy", async () => (await follower.health()).status === 503);
    expect(await livez(follower)).toBe("200 ok\n");
    await renew(installs.overwrite);
    await follower.caughtUp();
    expect(await livez(follower)).toBe("200 ok\n");
    // The second link replaces the first, and leaves the mounted file as it is.
    for (const [install, reason] of [
      [installs.rename, "was renamed or replaced"],
      [installs["keep a backup"], "was renamed or replaced"],
      [installs.link, "was renamed or replaced"],
      [installs.link, "may be outdated"],
    ] as const) {
      await renew(install);
      await eventually("it asks for a restart", async () =>
        expect(await livez(follower)).toMatch(new RegExp(`^503 .*${reason}`)),
      );
      expect(await follower.end("SIGTERM")).toBe(0);
      await start();
      expect(await livez(follower)).toBe("200 ok\n");
    }
    expect(follower.count("downloading a snapshot")).toBe(1);
  });
});
