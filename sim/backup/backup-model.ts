/**
 * Drives the real uploader, retention, restore and undelete through a random history in virtual time, and checks:
 *
 *     1. A restore gives what was asked for, warns, or refuses; it reports lost data only after real damage.
 *     2. Retention keeps an intact base, and every point within its age.
 *     3. When the members report no problem, the latest state restores with the newest key alone. Without a foreign
 *        cluster, they reach that state by themselves.
 *     5. Undelete restores the latest deletion of each object, also from history that only the repository has.
 */
import { generateX25519Identity, identityToRecipient } from "age-encryption";
import { methods } from "../../src/client/methods.ts";
import { planRestore, type RestoreTarget } from "../../src/offline/restore/restore-plan.ts";
import { defaultBump, restorePoint } from "../../src/offline/restore/restore-point.ts";
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { ClusterHistory } from "../../src/tools/history/cluster-history.ts";
import { prefixRange } from "../../src/tools/history/history.ts";
import { RepositoryArchive } from "../../src/tools/history/repository-archive.ts";
import { runUndelete, UndeleteModel } from "../../test/support/undelete-model.ts";
import { initialClusterOf } from "../run/recover-machines.ts";
import { toolPlatform } from "../run/restored-repository.ts";
import { dataDir } from "../world/machine.ts";
import { World } from "../world/world.ts";
import { ModelCluster, pauseMs } from "./model-cluster.ts";
import { crossingsOf, openRepository, restoreAndCompare, type Restored } from "./restore-check.ts";
import { RetentionCheck } from "./retention-check.ts";

const baseIntervalMs = 20_000;
const retentions = [
  { flag: "", ageMs: 0 },
  { flag: "1", ageMs: 0 },
  { flag: "3", ageMs: 0 },
  { flag: "90s", ageMs: 90_000 },
];
const clockJumpsMs = [30_000, 600_000, 8 * 86_400_000];
/** The documented time within which a member notices lost objects, and its time to repair them. */
const checkMs = 660_000;
const timeoutMs = 30_000;

export class BackupModel {
  /** How often each step ran, and each outcome occurred. */
  readonly counts = new Map<string, number>();
  readonly #steps: string[] = [];
  readonly #random: SeededRandom;
  readonly #world: World;
  readonly #retention: RetentionCheck;
  readonly #undelete: UndeleteModel;
  readonly #flags: readonly string[];
  readonly #size: number;
  /** The first cluster and its descendants. The last one runs. */
  readonly #family: ModelCluster[] = [];
  readonly #identities: string[] = [];
  #foreign: ModelCluster | undefined;
  readonly #faults = new Set<"damage" | "lostEnd" | "lostNote" | "clock">();
  /** Damage that the members need not have noticed yet: until their next check, or until they read the object again. */
  #unnoticed: "lost" | "corrupt" | undefined;
  #corruptUploads = 0;
  #lostDocuments = 0;

  constructor(seed: number) {
    const random = (this.#random = new SeededRandom(seed));
    const onEnd = (machine: { name: string }, ending: { kind: string; error?: unknown }): never => {
      throw new Error(`${machine.name} ended: ${ending.kind}`, { cause: ending.error });
    };
    this.#world = new World({ seed, onEnd, verbose: true });
    const { flag, ageMs } = this.#pick(retentions);
    this.#retention = new RetentionCheck(this.#world, ageMs);
    this.#undelete = new UndeleteModel(random);
    this.#size = this.#pick([1, 1, 3]);
    this.#flags = [
      "--quorate-backup-url=s3://simulated",
      `--quorate-backup-base-interval=${baseIntervalMs}ms`,
      `--quorate-backup-retention=${flag}`,
      "--heartbeat-interval=500",
      "--election-timeout=2500",
    ];
    this.#steps.push(`${this.#size} member(s), retention "${flag}"`);
    this.#world.backupStore.onPut = (key, bytes) => this.#stored(key, bytes);
  }

  /** @throws {Error} with the steps and the members' logs, if an invariant is violated. */
  async run(steps: number): Promise<void> {
    try {
      await this.#world.scheduler.run(this.#play(steps));
    } catch (cause) {
      const lines = this.#cluster.machines.flatMap(({ name, log }) =>
        log
          .lines()
          .flatMap((line) => (/backup|timeline|base/.test(line) ? `${name} ${line}` : []))
          .slice(-25),
      );
      throw new Error([String(cause), ...this.#steps, ...lines].join("\n"), { cause });
    } finally {
      for (const cluster of this.#family) cluster.kill();
    }
  }

  get #cluster(): ModelCluster {
    return this.#family[this.#family.length - 1];
  }

  async #play(steps: number): Promise<void> {
    const first = this.#newCluster(this.#size, 0);
    first.states.push({ revision: 1, values: new Map() });
    this.#family.push(first);
    await first.boot();
    await this.#checkHealth();
    const choices: [number, string, () => Promise<void> | void][] = [
      [8, "write", () => this.#write()],
      [4, "delete objects", () => this.#cluster.burst(() => this.#stepUndeleteModel())],
      [4, "wait", () => this.#world.sleep(this.#random.below(2 * baseIntervalMs))],
      [2, "throttle", () => this.#throttle()],
      [3, "damage", () => this.#damage()],
      [1, "corrupt uploads", () => void (this.#corruptUploads = 1 + this.#random.below(4))],
      [3, "clock jump", () => this.#jumpClock()],
      [1, "new key", () => this.#changeKey()],
      [2, "restart", () => this.#restart()],
      [1, "restore and continue", () => this.#restoreAndContinue()],
      [this.#random.below(2), "foreign cluster", () => this.#startForeignCluster()],
      [6, "check a restore", () => this.#checkRestore()],
      [2, "check undelete", () => this.#checkUndelete()],
      [2, "check health", () => this.#checkHealth()],
    ];
    const weighted = choices.flatMap((choice) => Array.from({ length: choice[0] }, () => choice));
    for (let step = 0; step < steps; step++) {
      const [, name, act] = this.#pick(weighted);
      this.#note(name);
      await act();
      if (this.#retention.violations.length > 0) throw new Error(this.#retention.violations[0]);
    }
    await this.#checkHealth();
    this.counts.set("expired bases", this.#retention.deletions);
  }

  #newCluster(size: number, wallOffsetMs: number): ModelCluster {
    return new ModelCluster(this.#world, size, this.#flags, wallOffsetMs);
  }

  async #write(cluster = this.#cluster): Promise<void> {
    for (let bursts = 1 + this.#random.below(4); bursts > 0; bursts--) {
      await cluster.burst(async () => {
        const key = `k${this.#random.below(5)}`;
        const isDeletion = cluster.valuesAt(Infinity).has(key) && this.#random.below(4) === 0;
        await cluster.write(key, isDeletion ? undefined : `${cluster.id}/${this.#world.nowMs}`);
      });
      await this.#world.sleep(this.#pick([0, 0, 1_500]));
    }
  }

  async #stepUndeleteModel(): Promise<void> {
    for (let count = 0; count < 4; count++) await this.#undelete.step(this.#cluster.client);
  }

  /** The outage goes on during the next steps. */
  #throttle(): void {
    this.#world.scheduler.after(
      1_000 + this.#random.below(7_000),
      this.#world.backupStore.inject(this.#pick(["down", "down", "lostResponses"] as const)),
    );
  }

  #stored(key: string, bytes: Uint8Array): Uint8Array {
    this.#retention.noteUpload(key);
    if (this.#corruptUploads === 0 || !/\.(db|gz|age)$/.test(key)) return bytes;
    this.#corruptUploads--;
    this.#noteDamage(key, "lost");
    return this.#corrupted(bytes);
  }

  #corrupted(bytes: Uint8Array): Uint8Array {
    const copy = Uint8Array.from(bytes);
    copy[this.#random.below(copy.length)] ^= 1 << this.#random.below(8);
    return copy;
  }

  #damage(): void {
    const { objects } = this.#world.backupStore;
    const kind = this.#pick([
      /timeline\.json$/,
      /\.(db|age)\.json$/,
      /verification|note$/,
      /\.db(\.age)?$/,
      /\.gz/,
      /\.gz/,
    ]);
    const keys = [...objects.keys()].filter((key) => kind.test(key)).sort();
    if (keys.length === 0) return;
    const key = this.#pick(this.#random.below(2) === 0 ? keys.slice(-3) : keys);
    const bytes = objects.get(key)!;
    const isLost = this.#random.below(2) === 0 || key.endsWith(".note");
    this.#steps.push(`  ${isLost ? "lost" : "corrupt"}: ${key}`);
    if (isLost) objects.delete(key);
    else objects.set(key, key.endsWith(".json") ? bytes.subarray(0, bytes.length >> 1) : this.#corrupted(bytes));
    if (key.endsWith(".note")) this.#faults.add("lostNote");
    if (isLost && /\.(db|gz|age)$/.test(key)) this.#faults.add("lostEnd");
    // A restore needs no single JSON document.
    if (key.endsWith(".json")) this.#lostDocuments++;
    else this.#noteDamage(key, isLost ? "lost" : "corrupt");
  }

  #noteDamage(key: string, kind: "lost" | "corrupt"): void {
    this.#retention.noteDamage(key);
    this.#faults.add("damage");
    if (this.#unnoticed !== "corrupt") this.#unnoticed = kind;
  }

  async #jumpClock(): Promise<void> {
    const byMs = this.#pick(clockJumpsMs) * this.#pick([1, -1]);
    this.#steps.push(`  by ${byMs} ms`);
    this.#faults.add("clock");
    this.#cluster.shiftClocks(byMs);
    if (this.#random.below(2) === 0) return;
    await this.#write();
    this.#cluster.shiftClocks(-byMs);
    this.#steps.push("  and back");
  }

  async #changeKey(): Promise<void> {
    const identity = await generateX25519Identity();
    this.#identities.push(identity);
    this.#world.backupStore.recipients = [await identityToRecipient(identity)];
  }

  async #restart(machines = [this.#pick(this.#cluster.machines)]): Promise<void> {
    for (const machine of machines) {
      if (this.#random.below(2) === 0) machine.kill();
      else await machine.stop();
    }
    await this.#cluster.boot();
  }

  async #restoreAndContinue(): Promise<void> {
    const old = this.#cluster;
    const revision = old.states[0].revision + this.#random.below(old.revision - old.states[0].revision + 1);
    const target: RestoreTarget = this.#random.below(2) === 0 ? { kind: "latest" } : { kind: "revision", revision };
    for (const machine of old.machines) machine.kill();
    const restored = await this.#restore(target);
    if (restored instanceof Error || restored.cluster !== old) return old.boot();
    old.kill();
    const next = this.#newCluster(this.#size, old.machines[0].wallOffsetMs);
    const repository = openRepository(this.#world, this.#identities);
    const plan = await planRestore(repository, target);
    const nowMs = toolPlatform(this.#world, next.machines[0].drive).clock.now();
    const bumpRevision = defaultBump(restored.revision, plan.highestRevision, nowMs);
    const cluster = { initialCluster: initialClusterOf(next.machines), initialClusterToken: "next" };
    for (const { name, drive } of next.machines) {
      const options = { ...cluster, name, dataDir, walDir: undefined, bumpRevision };
      await restorePoint(toolPlatform(this.#world, drive), repository, plan, options);
    }
    next.states.push({ revision: restored.revision + bumpRevision, values: old.valuesAt(restored.revision) });
    this.#family.push(next);
    this.#undelete.rewind(BigInt(restored.revision));
    await next.boot();
    this.#note("continued after a restore");
    await this.#checkHealth();
  }

  async #startForeignCluster(): Promise<void> {
    if (this.#foreign !== undefined) return;
    const foreign = (this.#foreign = this.#newCluster(1, 0));
    foreign.states.push({ revision: 1, values: new Map() });
    await foreign.boot();
    for (let count = 0; count < 5; count++) await this.#write(foreign);
    await this.#world.sleep(15_000);
    const [{ problems }] = foreign.backups;
    foreign.kill();
    if (problems.length === 0) throw new Error("the foreign cluster reports no problem");
  }

  async #restore(target: RestoreTarget, identities = this.#identities): Promise<Restored | Error> {
    const clusters = [...(this.#foreign === undefined ? [] : [this.#foreign]), ...this.#family];
    const result = await restoreAndCompare(this.#world, openRepository(this.#world, identities), target, clusters);
    const outcome = result instanceof Error ? result.message : `${result.revision} ${result.plan.warnings.join("; ")}`;
    this.#steps.push(`  ${JSON.stringify(target)}: ${outcome}`);
    if (result instanceof Error) {
      this.#count("refused");
      // A restore may lose a race with the retention.
      const claimsLoss = /corrupt|No earlier point/.test(result.message);
      if (claimsLoss && !this.#faults.has("damage"))
        throw new Error("the restore reports damage in an intact repository");
      if (/unavailable|unreachable/.test(result.message)) throw new Error("the restore gave up during a short outage");
    } else if (result.cluster === this.#foreign && this.#lostDocuments === 0)
      throw new Error("the foreign cluster was restored");
    return result;
  }

  async #checkRestore(): Promise<void> {
    const cluster = this.#pick([this.#cluster, this.#pick(this.#family)]);
    const burst = cluster.bursts.length === 0 ? undefined : this.#pick(cluster.bursts.slice(this.#pick([0, -8])));
    const kind = burst === undefined ? "latest" : this.#pick(["latest", "revision", "time", "time"] as const);
    if (kind === "latest" || burst === undefined) return this.#checkLatest();
    if (kind === "revision") return void (await this.#restore({ kind, revision: burst.revision }));
    const uploaded = this.#uploadedRevision;
    const timeMs = Math.floor(burst.endMs + pauseMs / 2);
    const result = await this.#restore({ kind, timeMs });
    if (result instanceof Error) return;
    const { plan, revision } = result;
    this.#count(plan.warnings.length > 0 ? "time with a warning" : "time");
    // The plan shows the time of the last change, if the backup ends before the target.
    const isCutShort =
      plan.isLatest &&
      (this.#faults.has("lostEnd") || result.cluster !== this.#cluster || uploaded < this.#cluster.revision);
    if (plan.warnings.length > 0 || isCutShort) return;
    const crossings = crossingsOf(result.cluster, timeMs);
    if (!crossings.includes(revision)) throw new Error(`the clock passed the time after revision ${crossings.join()}`);
    if (!this.#faults.has("clock") && (result.cluster !== cluster || revision !== burst.revision))
      throw new Error(`the state at that time had revision ${burst.revision}`);
    if (
      result.cluster === cluster &&
      burst.revision > revision &&
      burst.revision <= uploaded &&
      !this.#faults.has("lostNote")
    )
      throw new Error(`revision ${burst.revision} was stamped before the time, and is silently missing`);
  }

  get #uploadedRevision(): number {
    return Math.max(...this.#cluster.backups.map(({ window }) => window?.to.revision ?? 0));
  }

  async #checkLatest(): Promise<void> {
    const uploaded = this.#uploadedRevision;
    const result = await this.#restore({ kind: "latest" });
    // A timeline has no end marker, so a restore cannot notice the loss of its newest objects.
    if (result instanceof Error || (this.#faults.has("lostEnd") && this.#unnoticed !== undefined)) return;
    this.#count("latest");
    if (result.cluster !== this.#cluster || result.revision < uploaded)
      throw new Error(`the members reported revision ${uploaded} as restorable`);
  }

  async #checkUndelete(): Promise<void> {
    const { client, revision } = this.#cluster;
    const range = prefixRange(new Uint8Array());
    await this.#world.sleep(10_000);
    await client.call(methods.compact, { revision: BigInt(revision) }, { timeoutMs }).catch(() => undefined);
    const archive = new RepositoryArchive({
      platform: toolPlatform(this.#world),
      repository: openRepository(this.#world, this.#identities),
      cluster: await ClusterHistory.open(client, range.key, timeoutMs),
      range,
      path: "/history.db",
      report: () => undefined,
    });
    const request = this.#undelete.drawRequest();
    const result = await runUndelete(client, request, archive).finally(() => archive.close());
    this.#count(result.values.size > 0 ? "undeleted" : "not undeleted");
    const isRefusal =
      result.error !== undefined &&
      (this.#faults.has("damage") || this.#lostDocuments > 0 || /backup|missing/.test(result.error));
    if (!isRefusal) this.#undelete.check(request, result, { isHistoryComplete: false });
  }

  async #checkHealth(): Promise<void> {
    const cluster = this.#cluster;
    this.#corruptUploads = 0;
    // The daily check would read the object again, as a restart does.
    if (this.#unnoticed === "corrupt") await this.#restart([...cluster.machines]);
    await this.#world.sleep(this.#unnoticed === undefined ? 45_000 : checkMs);
    this.#unnoticed = undefined;
    const isSettled = (): boolean => cluster.isHealthy && this.#uploadedRevision === cluster.revision;
    for (let seconds = 0; seconds < 120 && !isSettled(); seconds++) await this.#world.sleep(1_000);
    const problems = new Set(cluster.backups.flatMap((backup) => backup.problems));
    // A manifest that is lost together with its copies takes the timeline's ancestry with it.
    const isAmbiguous = this.#foreign !== undefined || (this.#lostDocuments > 1 && this.#family.length > 1);
    if (isAmbiguous && problems.size === 1 && problems.has("other-cluster"))
      return this.#count("other cluster reported");
    if (!isSettled()) throw new Error(`the backup does not become healthy: ${[...problems].join()}`);
    const result = await this.#restore({ kind: "latest" }, this.#identities.slice(-1));
    if (result instanceof Error || result.cluster !== cluster || result.revision !== cluster.revision)
      throw new Error(`the members report a healthy backup of revision ${cluster.revision}`);
    this.#count("healthy");
  }

  #note(step: string): void {
    this.#steps.push(`[${Math.round(this.#world.nowMs)}] ${step}`);
    this.#count(step);
  }

  #count(name: string): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)];
  }
}
