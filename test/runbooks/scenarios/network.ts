/** Changed addresses, and peers that can connect in only one direction. */
import { renameSync, writeFileSync } from "node:fs";
import { expectCluster, healthy } from "../checks.ts";
import type { Machine } from "../machine.ts";
import { retry } from "../member-api.ts";
import type { Runbook } from "../runbook.ts";
import { bootstrap, configure, idOf, joinAsLearner, kill, moveLeader, seed, start } from "../steps.ts";

export const network: Runbook[] = [
  {
    name: "network: all addresses change, one at a time and then together",
    async run([m1, m2, m3, new1, new2, new3, last1, last2]) {
      await bootstrap(m1, m2, m3);
      await updatePeerUrl(m1, new1, m2);
      await move(m1, new1);
      await updatePeerUrl(m2, new2, m3);
      await move(m2, new2);
      await move(m3, new3);
      await updatePeerUrl(m3, new3, new1);
      await expectCluster([new1, new2, new3]);

      await kill(new1, new2, new3);
      await move(new1, last1, "--force-new-cluster");
      await updatePeerUrl(new1, last1, last1);
      await last1.stop();
      await start(last1);
      await joinAsLearner(last2, last1);
      await expectCluster([last1, last2]);
    },
  },
  {
    name: "network: a new member has a wrong address for the leader's name",
    sample: true,
    // An election on a busy machine would give m3 a leader that it can dial.
    flags: ["--election-timeout=5000"],
    async run([leader, m2, m3], site) {
      const names = ["DNS:leader.test", "IP:127.0.0.1"];
      const pair = site.tls.authority.sign(`leader-${site.implementation}`, {
        usage: ["serverAuth", "clientAuth"],
        names,
      });
      const startWithHosts = (member: Machine, hosts: string): void => {
        writeFileSync(site.path(`${member.name}.hosts`), hosts);
        member.startInMountNamespace([`mount --bind ${member.name}.hosts /etc/hosts`], site.tls.peerTlsFlags(pair));
      };
      leader.peerUrl = `https://leader.test:${leader.ports.peer}`;
      configure(leader, m2, m3);
      for (const member of [leader, m2]) startWithHosts(member, "127.0.0.1 leader.test\n");
      await healthy(leader, m2);
      await seed(leader);
      await moveLeader(m2, leader);

      // A missing entry would send queries to this machine's name servers.
      startWithHosts(m3, "127.0.0.2 leader.test\n");
      await expectCluster([leader, m2, m3]);
    },
  },
];

async function updatePeerUrl(from: Machine, to: Machine, via: Machine): Promise<void> {
  const id = await idOf(from, via);
  await retry(`${from.name} is updated`, () => via.etcdctl("member", "update", id, `--peer-urls=${to.peerUrl}`));
}

async function move(from: Machine, to: Machine, ...flags: string[]): Promise<void> {
  await from.stop();
  renameSync(from.dataDir, to.dataDir);
  to.start(...flags);
  await healthy(to);
}
