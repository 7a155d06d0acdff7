/** Playbooks that go on to the next machine when `systemctl start` succeeds for a unit with `Type=notify`. */
import { expect } from "vitest";
import { CertificateAuthority } from "../../support/certificates.ts";
import { listenForNotifications } from "../../support/notify-listener.ts";
import { expectCluster, expectServing, healthy, logged, observe } from "../checks.ts";
import type { Machine } from "../machine.ts";
import { retry } from "../member-api.ts";
import type { Runbook } from "../runbook.ts";
import { bootstrap, configure, kill, seed } from "../steps.ts";

const needsQuorum = "upstream reports readiness only with a quorum";
let socketCount = 0;

export const systemd: Runbook[] = [
  {
    name: "systemd: a rolling restart stops at a wrong peer certificate",
    sample: true,
    async run([m1, m2, m3]) {
      await bootstrap(m1, m2, m3);
      await m1.stop();
      await expectNotReady(m1, foreignCertificate(m1), "running peer");
      await expectServing([m2, m3]);
      await startUnit(m1);
      await expectCluster([m1, m2, m3]);
    },
  },
  {
    name: "systemd: a rolling restart stops at silent peers, and at another cluster ID",
    async run([m1, m2, m3]) {
      await bootstrap(m1, m2, m3);
      await m1.stop();
      for (const { process } of [m2, m3]) process.signal("SIGSTOP");
      await expectNotReady(m1, [], "cannot reach");
      for (const { process } of [m2, m3]) process.signal("SIGCONT");
      await healthy(m2, m3);
      await expectNotReady(m1, ["--data-dir=other", "--initial-cluster-token=other"], "cluster ID mismatch");
      await startUnit(m1);
      await expectCluster([m1, m2, m3]);
    },
  },
  {
    name: "systemd: five members start one at a time, when new and after a shutdown",
    quorateOnly: needsQuorum,
    async run([m1, m2, m3, m4, m5]) {
      const members = [m1, m2, m3, m4, m5];
      configure(...members);
      for (const member of members) await startUnit(member);
      await seed(m1);
      await kill(...members);

      await expectNotReady(m1, [`--listen-peer-urls=https://127.0.0.2:${m1.ports.peer}`], "does not listen");
      // After the bootstrap, only the membership has the peer URL.
      await startUnit(m1, [`--initial-advertise-peer-urls=https://127.0.0.2:${m1.ports.peer}`]);
      await expectNotReady(
        m2,
        [`--listen-peer-urls=http://127.0.0.1:${m2.ports.peer}`],
        "has not connected to this member",
      );
      for (const member of members.slice(1)) await startUnit(member);
      await expectCluster(members);
    },
  },
  {
    name: "systemd: members with auto-join start one at a time",
    quorateOnly: needsQuorum,
    flags: ["--quorate-auto-join"],
    async run([m1, m2, m3]) {
      configure(m1, m2, m3);
      await startUnit(m1);
      await expectNotReady(m2, foreignCertificate(m2), "running peer");
      for (const member of [m2, m3]) await startUnit(member);
      await seed(m1);
      await expectCluster([m1, m2, m3]);
    },
  },
];

/** The flags for a peer certificate that the other members do not trust. */
function foreignCertificate({ site }: Machine): string[] {
  const authority = new CertificateAuthority(site.folder, "foreign-ca");
  return site.tls.peerTlsFlags(
    authority.sign("foreign", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] }),
  );
}

/** @returns a check whether the member has sent a line that contains the text. */
async function launch(machine: Machine, flags: readonly string[]): Promise<(text: string) => boolean> {
  const { site, programs, serverFlags } = machine;
  const address = site.path(`notify${++socketCount}`);
  const received = await listenForNotifications(address, (close) => site.onClose(close));
  machine.exec(programs.etcd, [...serverFlags, ...flags], { NOTIFY_SOCKET: address });
  return (text) => received.some((line) => line.includes(text));
}

async function startUnit(machine: Machine, flags: readonly string[] = []): Promise<void> {
  const hasSent = await launch(machine, flags);
  await retry(`${machine.name} reports readiness`, () => hasSent("READY=1"));
}

/** Starts the member, and kills it as the start timeout would. @param reason - part of the status that quorate reports. */
async function expectNotReady(machine: Machine, flags: readonly string[], reason: string): Promise<void> {
  const hasSent = await launch(machine, flags);
  if (machine.site.implementation === "upstream") {
    await logged(machine.process, "serving peer traffic");
    await observe(() => expect(machine.isRunning).toBe(true));
  } else {
    await retry(`${machine.name} reports "${reason}"`, () => hasSent(reason) || hasSent("READY=1"));
  }
  expect(hasSent("READY=1"), `${machine.name} has reported readiness`).toBe(false);
  await kill(machine);
}
