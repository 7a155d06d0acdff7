/** Installs quorate in the guest, and inspects a member that runs as its unit `etcd`. */
import { metricLines } from "../support/metrics.ts";
import { until } from "./commands.ts";
import type { Guest } from "./guest.ts";
import { guestAddress } from "./layout.ts";

/** Each member must be given this variable. */
export const metricsVariable = "ETCD_LISTEN_METRICS_URLS=http://0.0.0.0:2381";

export const installUnit = "cp /opt/quorate/deploy/etcd.service /etc/systemd/system/; systemctl daemon-reload";
export const createBackupFolder = "install -d -o etcd -g etcd -m 0700 /var/backups/etcd";

/** As in deploy/README.md. */
export async function installArchive(guest: Guest): Promise<void> {
  await guest.run(`
    mkdir /opt/quorate
    tar -xzf /share/quorate.tar.gz --strip-components=1 -C /opt/quorate
    ln -s /opt/quorate/bin/{etcd,etcdctl,etcdutl,quorate} /usr/local/bin/`);
}

export async function unitState(guest: Guest, unit = "etcd"): Promise<Record<string, string>> {
  const shown = await guest.run(
    `systemctl show ${unit} -p ActiveState,Result,ExecMainStatus,MainPID,NRestarts,StatusText`,
  );
  return Object.fromEntries(Array.from(shown.matchAll(/^(\w+)=(.*)$/gm), ([, name, value]) => [name, value]));
}

/** The sum over the labels; undefined if the member has no such metric. */
export async function metric(name: string, address = guestAddress): Promise<number | undefined> {
  const lines = await metricLines(`http://${address}:2381`, name);
  return lines.length === 0 ? undefined : lines.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
}

export async function waitForBackupOf(revision: number): Promise<void> {
  await until(
    `the backup contains revision ${revision}`,
    async () => ((await metric("quorate_backup_window_end_revision")) ?? 0) >= revision,
  );
}
