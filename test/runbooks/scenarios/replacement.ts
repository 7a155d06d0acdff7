/** Replacing a member with `quorate member replace` and with `--quorate-repair`. */
import { mkdirSync, realpathSync, renameSync, symlinkSync } from "node:fs";
import { expect } from "vitest";
import { createNodePlatform, createStderrLogger } from "../../../src/platform/node/index.ts";
import { flipBit } from "../../support/flip-bit.ts";
import { program, type ServerProcess } from "../../support/process.ts";
import { exitCode, expectCluster, expectUndisturbed, healthy, logged, seedKeys } from "../checks.ts";
import type { Machine } from "../machine.ts";
import { retry } from "../member-api.ts";
import type { Runbook } from "../runbook.ts";
import { bootstrap, entryOf, idOf, kill, restart } from "../steps.ts";

const quota = "--quota-backend-bytes=280000000";

export const replacement: Runbook[] = [
  {
    name: "replacement: a learner whose quota is below the database size is not promoted",
    quorateOnly: "needs quorate member replace",
    flags: [quota],
    async run([m1, m2, m3]) {
      await bootstrap(m1, m2, m3);
      await kill(m3);
      m3.wipe();
      await m1.api.fillMegabytes(20);

      const { replace } = await replaceInPlace(m3, m1);
      m3.start("--initial-cluster-state=existing", "--quota-backend-bytes=16000000");
      await logged(replace, "stays a learner");
      await expectUndisturbed(m1, m2);
      expect(await entryOf(m3, m1)).toMatchObject({ isLearner: true });
      expect(await m1.api.contents("2"), "the oldest revision").toHaveLength(1);

      // With the cluster's quota, the promotion continues.
      await m3.stop();
      m3.start();
      expect(await exitCode(replace), replace.lines.join("\n")).toBe(0);
      await expectCluster([m1, m2, m3]);
    },
  },
  {
    name: "replacement: after an interruption, the printed command starts a member with the cluster's quota and TLS files",
    quorateOnly: "needs quorate member replace",
    flags: [quota],
    async run([m1, m2, m3]) {
      await bootstrap(m1, m2, m3);
      await kill(m3);
      m3.wipe();
      await healthy(m1, m2);
      const interrupted = await replaceInPlace(m3, m1);
      await interrupted.replace.kill();

      const { replace, command } = await replaceInPlace(m3, m1);
      expect(command).toMatch(/--quota-backend-bytes[ =]280000000/);
      const localFlags = m3.serverFlags.filter((flag) => /^--(data-dir|listen-client|advertise-client)/.test(flag));
      m3.exec("sh", ["-c", `exec ${command} "$@"`, "sh", ...localFlags]);
      expect(await exitCode(replace), replace.lines.join("\n")).toBe(0);
      await expectCluster([m1, m2, m3]);
    },
  },
  {
    name: "replacement: a repaired WAL stays on the volume that --wal-dir links to",
    quorateOnly: "needs --quorate-repair",
    async run([m1, m2, m3], site) {
      await bootstrap(m1, m2, m3);
      const oldId = await idOf(m3, m1);
      const [link, target] = [site.path("wal"), site.path("fast-disk/wal")];
      await m3.stop();
      mkdirSync(site.path("fast-disk"));
      renameSync(`${m3.dataDir}/member/wal`, target);
      symlinkSync(target, link);
      m3.start(`--wal-dir=${link}`, "--quorate-repair");
      await healthy(m3);

      await m3.stop();
      const { disk } = createNodePlatform({ log: createStderrLogger("fatal") });
      flipBit(disk, `${target}/0000000000000000-0000000000000000.wal`, seedKeys.leased);
      await restart(m3);
      await retry("m3 is promoted", async () => !(await entryOf(m3, m1))?.isLearner);
      await expectCluster([m1, m2, m3]);
      expect(await idOf(m3, m1)).not.toBe(oldId);
      expect(realpathSync(link)).toBe(realpathSync(target));
    },
  },
];

/**
 * Starts `quorate member replace` and waits for the start command that it prints. Runs it again if it exits first, as
 * it does when a busy member misses the timeout.
 */
function replaceInPlace(
  { site, name, peerUrl }: Machine,
  via: Machine,
): Promise<{ replace: ServerProcess; command: string }> {
  // Each health check waits for the missing member until this timeout.
  const args = [...via.clientFlags, "--command-timeout=5s", "member", "replace", name, `--with=${name}=${peerUrl}`];
  return retry("the start command is printed", async () => {
    const replace = site.spawn("sh", ["-c", 'exec "$0" "$@" >&2', program("quorate"), ...args]);
    return { replace, command: await logged(replace, "  etcd --") };
  });
}
