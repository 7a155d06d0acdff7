/** Moving between upstream etcd and the programs under test, in both directions. */
import { existsSync } from "node:fs";
import { booted, expectCluster } from "../checks.ts";
import type { Machine } from "../machine.ts";
import { retry } from "../member-api.ts";
import { initialCorruptCheck, type Runbook, shortRaftLog } from "../runbook.ts";
import type { Programs } from "../site.ts";
import { bootstrap, install, joinAsLearner, kill, removeMember, restart, rollOut, start } from "../steps.ts";
import { expectListedOutcome } from "./differences.ts";

export const migration: Runbook[] = [
  {
    name: "migration: forward, back and forward again, with replaced members and compacted logs",
    flags: [...shortRaftLog, initialCorruptCheck],
    async run([m1, m2, m3], site) {
      const rollOutWithWrites = async (programs: Programs): Promise<void> => {
        install(programs, m1, m2, m3);
        for (const member of [m1, m2, m3]) {
          await member.stop();
          await (member === m1 ? m2 : m1).api.fill(150);
          await start(member);
        }
        await expectCluster([m1, m2, m3]);
      };
      const replace = async (member: Machine): Promise<void> => {
        await member.stop();
        await removeMember(member, m1);
        await joinAsLearner(member, m1);
      };
      install(site.upstream, m1, m2, m3);
      await bootstrap(m1, m2, m3);

      await rollOutWithWrites(site.programs);
      await replace(m3);
      await rollOutWithWrites(site.upstream);
      await replace(m2);
      await m1.etcdctl("compact", "500");
      await rollOutWithWrites(site.programs);
    },
  },
  {
    name: "migration: a member that once started without its volume has caught up under upstream",
    sample: true,
    release: "3.6",
    async run([m1, m2, m3], site) {
      await bootstrap(m1, m2, m3);
      await kill(m1, m2, m3);
      m3.wipe();
      m3.restart();
      await booted(m3);
      await restart(m1, m2);
      await expectListedOutcome("wiped", m3);

      await kill(m1, m2, m3);
      install(site.upstream, m1, m2, m3);
      await start(m1, m2, m3);
      await m3.api.put("under upstream");

      await rollOut(site.programs, m3, m2, m1);
      await expectCluster([m1, m2, m3], ["under upstream"]);
    },
  },
  {
    name: "migration: a directory has purged WAL segments and no .snap files",
    flags: ["--snapshot-count=5", "--max-wals=1"],
    async run([m1], site) {
      install(site.upstream, m1);
      await bootstrap(m1);
      await m1.api.fillMegabytes(70);
      await m1.api.fill(30);
      await m1.api.put("last");
      // Upstream purges at startup, and otherwise only every 30 seconds.
      await rollOut(site.upstream, m1);
      const firstSegment = `${m1.dataDir}/member/wal/0000000000000000-0000000000000000.wal`;
      await retry("the first WAL segment is purged", () => !existsSync(firstSegment));
      await m1.stop();
      await site.run("sh", "-c", "rm m1/member/snap/*.snap");

      install(site.programs, m1);
      await start(m1);
      await expectCluster([m1], ["last"]);
      await kill(m1);
      await restart(m1);
      await expectCluster([m1], ["last"]);
    },
  },
];
