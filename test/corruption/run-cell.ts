/** Runs the event of a cell, and checks the guarantees of docs/reference/repair.md. */
import { expect } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { CellCluster, contentsOf, rightValue, wrongValue } from "./cell-cluster.ts";
import { type Cell, receiverOf, runsUpstream } from "./cells.ts";
import type { Deployment } from "./deployment.ts";
import { differenceIn, examine, follow } from "./operator.ts";

const unverified = "quorate_server_database_unverified";
const deferred = "quorate_server_database_verification_deferred";
const backoff = "quorate_network_snapshot_backoff_seconds";

export async function runCell(cell: Cell, deployment: Deployment): Promise<void> {
  const cluster = new CellCluster(deployment, cell.members);
  const run = new CellRun(cell, cluster);
  await run.prepare();
  const scansBefore = await run.scans();
  await run.event();
  if (cell.corrupt === "nobody") await run.expectQuiet(scansBefore);
  await run.expectRemedy();
}

class CellRun {
  readonly #cell: Cell;
  readonly #cluster: CellCluster;
  readonly #deployment: Deployment;
  readonly #receiver: string;
  readonly #corrupt: readonly string[];
  /** The members that run when the event begins. */
  readonly #running: readonly string[];
  #isRejecting = false;

  constructor(cell: Cell, cluster: CellCluster) {
    this.#cell = cell;
    this.#cluster = cluster;
    this.#deployment = cluster.deployment;
    this.#receiver = receiverOf(cell);
    this.#corrupt = { nobody: [], leader: ["m1"], follower: ["m2"], receiver: ["m3"] }[cell.corrupt];
    this.#running = cluster.names.filter((name) => name !== "m3" || !/snapshot|repair/.test(cell.event));
  }

  async prepare(): Promise<void> {
    const cluster = this.#cluster;
    const { row, database } = this.#cell;
    for (const name of cluster.names) cluster.launch(name);
    await cluster.untilServing();
    await cluster.makeLeader("m1", cluster.names);
    if (row === "old") await cluster.putValue();
    if (database === "large") await this.#deployment.enlarge();
    // It also commits each database.
    await cluster.compact(cluster.names);
    if (this.#cell.event === "snapshot beside a copy") await this.#copyLeader();
    if (!this.#running.includes("m3")) await this.#deployment.kill("m3");
    if (row === "new") await cluster.putValue();
    await this.#cluster.outrun(this.#running);
    await cluster.until("the value is in the files", () =>
      this.#running.every((name) => cluster.holds(name, rightValue)),
    );
  }

  async #copyLeader(): Promise<void> {
    await this.#deployment.kill("m2");
    await this.#cluster.outrun(["m1", "m3"]);
    await this.#deployment.kill("m3");
    this.#cluster.launch("m2");
    await this.#cluster.untilServing(["m2"]);
    // A leader retains its Raft log for the receiver of a snapshot.
    await this.#restart("m1");
  }

  async #restart(name: string): Promise<void> {
    await this.#deployment.kill(name);
    this.#cluster.launch(name);
    await this.#cluster.untilServing([name]);
  }

  async event(): Promise<void> {
    const cluster = this.#cluster;
    const { event, history } = this.#cell;
    if (event === "backup" || this.#cell.corrupt === "leader")
      expect(await this.#deployment.backUp("m1")).toBeUndefined();
    for (const name of this.#corrupt) cluster.corrupt(name);
    if (event === "backup") await this.#backUp();
    if (history === "compacted") await cluster.compact(this.#running);
    expect(cluster.corruptNames).toEqual(this.#corrupt);
    if (event === "backup") await this.#backUp();
    else if (event === "snapshot without a witness") await this.#receiveAlone();
    else if (event !== "doctor") await this.#receive();
  }

  async #backUp(): Promise<void> {
    const { backups } = this.#deployment;
    for (let count = 0; count < 2; count++) {
      await this.#cluster.put("filler", "x");
      const error = await this.#deployment.backUp("m1");
      const ofCorruptSource = /saved|(is|may be) corrupt|the backup is bad: .* corrupt data/;
      expect(error ?? "saved").toMatch(this.#cell.corrupt === "leader" ? ofCorruptSource : /^saved$/);
    }
    const names = backups.disk.list(backups.path).filter((name) => name.endsWith(".db"));
    expect(
      names.filter((name) => !contentsOf(backups, name).includes(wrongValue)),
      "an intact backup stays",
    ).not.toEqual([]);
    if (this.#cell.corrupt !== "nobody") return;
    const isUncompared = this.#cell.database === "large" && this.#cell.programs === "upstream";
    expect(names.length).toBeLessThanOrEqual(isUncompared ? 3 : 1);
    const { findings } = await this.#deployment.doctor({ scansUpstream: false, checksBackups: true });
    expect(findings.some(({ check }) => check === "uncompared-backup")).toBe(isUncompared);
  }

  async #receive(): Promise<void> {
    const [cluster, receiver] = [this.#cluster, this.#receiver];
    const { event, corrupt, row } = this.#cell;
    await cluster.makeLeader("m1", this.#running);
    if (event === "new member") {
      const peerURLs = [this.#deployment.peerUrl(receiver)];
      await cluster.until("a member is added", () => cluster.call("m1", methods.memberAdd, { peerURLs }));
      cluster.names.push(receiver);
    }
    if (event === "repair") cluster.overwrite(receiver, Buffer.alloc(8192, 1), 0);
    cluster.launch(receiver, "--initial-cluster-state=existing");
    // Only a corrupt leader may keep an intact member out.
    const mayReject = corrupt === "leader" || (corrupt === "receiver" && event === "snapshot beside a copy");
    await cluster.until(`${receiver} serves`, async () => {
      this.#isRejecting = mayReject && (await cluster.metric(receiver, backoff)) > 0;
      return this.#isRejecting || cluster.read(receiver);
    });
    const received = await cluster.metric(receiver, "etcd_snap_db_save_total_duration_seconds_count");
    expect(event === "repair" || this.#isRejecting || received > 0, "the receiver needed a snapshot").toBe(true);
    if (this.#isRejecting && corrupt === "receiver") return;
    if (runsUpstream(this.#cell, receiver) || !cluster.holds(receiver, wrongValue)) return;
    expect(event === "new member" || row === "new", "the receiver had the row, and now has a wrong one").toBe(true);
    expect(await cluster.isUnverified(receiver), "a wrong copy is unverified").toBe(true);
    const { disk, path } = this.#deployment.snapDir(receiver);
    if (event === "snapshot" && (await cluster.metric(receiver, deferred)) === 0)
      expect(disk.list(path).join()).toContain(".replaced");
  }

  /** The quorum depends on the receiver, and nothing shows which side of a conflict is right. */
  async #receiveAlone(): Promise<void> {
    const cluster = this.#cluster;
    await this.#deployment.kill("m2");
    cluster.launch("m3");
    await cluster.untilServing(["m1", "m3"]);
    // Nothing may depend on the receiver's memory.
    await this.#restart("m3");
    expect(await cluster.isUnverified("m3")).toBe(true);
    const place = this.#deployment.snapDir("m3");
    const kept = place.disk.list(place.path).filter((name) => name.endsWith(".replaced"));
    const expected = { nobody: [], follower: [], leader: [true], receiver: [false] }[this.#cell.corrupt];
    expect(kept.map((name) => contentsOf(place, name).includes(rightValue))).toEqual(expected);
    const diagnosis = await this.#deployment.doctor({ scansUpstream: false, checksBackups: false });
    expect(differenceIn(diagnosis) !== undefined).toBe(kept.length > 0);
    cluster.launch("m2");
    await cluster.untilServing();
    if (this.#cell.corrupt === "receiver")
      await cluster.until("m2 confirms m3", async () => !(await cluster.isUnverified("m3")));
  }

  /** Of the large upstream members. */
  scans(): Promise<number[]> {
    const steady = this.#running.filter((name) => name !== "m2" || this.#cell.event !== "snapshot without a witness");
    const large = steady.filter((name) => this.#cell.database === "large" && runsUpstream(this.#cell, name));
    return Promise.all(large.map((name) => this.#deployment.scans(name)));
  }

  async expectQuiet(scansBefore: readonly number[]): Promise<void> {
    const cluster = this.#cluster;
    const { findings } = await this.#deployment.doctor({ scansUpstream: false, checksBackups: false });
    expect(findings.filter(({ check }) => ["inconsistent-data", "snapshot-conflict", "alarm"].includes(check))).toEqual(
      [],
    );
    await cluster.until("nothing alerts", async () => (await cluster.metric(this.#receiver, unverified)) === 0);
    for (let count = 0; count < 2; count++) await cluster.compact(cluster.names);
    await cluster.until("the copy is verified", async () => !(await cluster.isUnverified(this.#receiver)));
    expect(await this.scans()).toEqual(scansBefore);
  }

  /** The corrupt leader and its copy outvote neither an intact source nor its backup. */
  async #expectBackupStays(): Promise<void> {
    expect((await this.#deployment.backUp("m2")) ?? "saved").toMatch(/saved|may (be corrupt|hold corrupt data)/);
    await this.#backUp();
  }

  async expectRemedy(): Promise<void> {
    const [cluster, receiver] = [this.#cluster, this.#receiver];
    const diagnosis = await examine(cluster);
    const difference = differenceIn(diagnosis);
    const text = JSON.stringify(diagnosis);
    expect(difference !== undefined, text).toBe(cluster.corruptNames.length > 0);
    if (difference === undefined) return;
    // A new member has no client URL until it serves.
    if (this.#isRejecting && this.#cell.event !== "new member")
      expect(text).toContain(`${receiver} rejects the leader's snapshot`);
    const isWrongCopy = cluster.holds(receiver, wrongValue) && this.#cell.corrupt !== "receiver";
    if (isWrongCopy || (await cluster.isUnverified(receiver)))
      expect(text).toContain(`${receiver} holds an unverified copy`);
    if (isWrongCopy) await this.#expectBackupStays();
    await follow(cluster, difference);
    await cluster.untilServing();
    expect(cluster.corruptNames, text).toEqual([]);
    await cluster.until("all have the right value", () =>
      cluster.names.every((name) => cluster.holds(name, rightValue)),
    );
    expect(differenceIn(await examine(cluster))).toBeUndefined();
  }
}
