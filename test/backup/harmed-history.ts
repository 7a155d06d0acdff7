/**
 * Draws a history of one member and its backup, with faults that the repository can show, and asks every consumer of the judgement:
 *
 *     1. They agree on whether the latest state is bad, and a history without a fault has nothing bad.
 *     2. A restore that exits with 0 has the values that were written.
 *     3. A refusal creates nothing. Each of its commands works, and one has the written values of its revision.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { expect } from "vitest";
import { BackupSource } from "../../src/auto-join/backup-source.ts";
import { createEncrypter, encryptFile } from "../../src/backup/encrypt.ts";
import { LastBackup } from "../../src/backup/last-backup.ts";
import { openStore } from "../../src/backup/store/open-store.ts";
import { takeBackup } from "../../src/backup/take-backup.ts";
import { formatId } from "../../src/membership/member.ts";
import { readBackupStatus } from "../../src/offline/restore/backup-status.ts";
import { drill } from "../../src/offline/restore/drill.ts";
import { SeededRandom } from "../../src/platform/virtual/random.ts";
import { concernsOf } from "../../src/tools/diagnosis/backup-concerns.ts";
import { CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { eventually } from "../support/eventually.ts";
import { get, propose, put, startReadyMember, testPlatform } from "../support/member.ts";
import { choicesIn, type Scenario } from "./scenario.ts";

export type Fault = "none" | "corrupt value" | "corrupt new value" | "empty volume" | "empty object";

export interface HistoryOptions {
  readonly seed: number;
  readonly isContinuous: boolean;
  readonly isEncrypted: boolean;
  /** `corrupt new value`: no base has it yet, so only the changes can show it. */
  readonly fault: Fault;
}

const keys = ["a", "b", "c", "victim"];
type State = readonly (string | undefined)[];

export class HarmedHistory {
  readonly #scenario: Scenario;
  readonly #options: HistoryOptions;
  readonly #random: SeededRandom;
  /** What was written, after each write. An empty volume adds none. */
  readonly #states: State[] = [keys.map(() => undefined)];
  readonly #identities: string[] = [];
  readonly #recipients: string[] = [];
  #isEmptied = false;
  #newestKey = "";

  constructor(scenario: Scenario, options: HistoryOptions) {
    this.#scenario = scenario;
    this.#options = options;
    this.#random = new SeededRandom(options.seed);
  }

  async run(): Promise<void> {
    const { isEncrypted, fault } = this.#options;
    const scenario = this.#scenario;
    if (isEncrypted) {
      this.#identities.push(await generateIdentity());
      this.#recipients.push(await identityToRecipient(this.#identities[0]));
      writeFileSync(join(scenario.folder, "key.txt"), this.#identities[0]);
    }
    await this.#start();
    await this.#write("a");
    await this.#round();
    await this.#write("victim");
    if (fault !== "corrupt new value") await this.#backUp();
    if (fault !== "none" && fault !== "empty object") await this.#harmMember();
    for (let rounds = 1 + this.#random.below(3); rounds > 0; rounds--) await this.#round();
    const reported = await this.#reportedVerdict();
    await this.#stop();
    if (fault === "empty object") await scenario.replace(this.#newestKey, new Uint8Array());
    await this.#check(fault === "empty object" ? undefined : reported);
    if (fault !== "empty volume" || !this.#options.isContinuous) {
      const { exit, stderr } = await scenario.run("backup", "verify", scenario.target.url, ...this.#identityFlags);
      expect(exit === 0, `verify: ${stderr}`).toBe(fault === "none");
      await this.#check(undefined);
    }
  }

  get #identityFlags(): string[] {
    return this.#options.isEncrypted ? [`--identity-file=${join(this.#scenario.folder, "key.txt")}`] : [];
  }

  async #start(): Promise<void> {
    const scenario = this.#scenario;
    // Only a verification keeps the base before a corrupt new value.
    const count = this.#options.fault === "corrupt new value" ? 0 : 2;
    if (this.#options.isContinuous)
      return scenario.start({}, { recipients: this.#recipients, retention: { count, ageMs: 0 } });
    scenario.member = await startReadyMember({ dataDir: join(scenario.folder, "data") });
  }

  #stop(): Promise<void> {
    return this.#options.isContinuous ? this.#scenario.stop() : this.#scenario.member.stop();
  }

  async #write(key: string): Promise<void> {
    const value = `${key}=${this.#states.length}.${this.#random.below(1e6)};`;
    await put(this.#scenario.member, key, value);
    if (!this.#isEmptied) this.#states.push(this.#states.at(-1)!.with(keys.indexOf(key), value));
  }

  async #round(): Promise<void> {
    const scenario = this.#scenario;
    const writes = this.#isEmptied ? [0, 12][this.#random.below(2)] : 1 + this.#random.below(4);
    for (let count = 0; count < writes; count++) await this.#write(keys[this.#random.below(3)]);
    // After an empty volume, a compaction could remove every row that contradicts the earlier backups.
    if (!this.#isEmptied && this.#random.below(2) === 0)
      await propose(
        scenario.member,
        "compaction",
        CompactionRequest.encode({ revision: BigInt(scenario.member.store.currentRevision), physical: true }).finish(),
      );
    if (this.#random.below(4) === 0) await this.#stop().then(() => this.#start());
    await this.#backUp();
  }

  async #backUp(): Promise<void> {
    const { member, folder, store, target } = this.#scenario;
    if (this.#options.isContinuous) {
      await this.#scenario.uploaded();
      this.#newestKey = (await this.#scenario.backup.takeBase()).url.slice(store.url.length + 1);
      return;
    }
    const recipients = this.#recipients;
    const scratch = join(folder, "scratch");
    rmSync(scratch, { recursive: true, force: true });
    const { name } = await takeBackup({
      member,
      ...(target.location.kind === "s3"
        ? { directory: scratch, bucket: store }
        : { directory: target.url, plainDirectory: scratch }),
      retention: { count: 2, ageMs: 0 },
      signal: new AbortController().signal,
      recipients,
      tool: {
        verify: (path, directory) => drill(member.platform, path, join(directory, "drill")),
        encrypt: (files) => encryptFile(member.platform.disk, createEncrypter(recipients), files.source, files.target),
      },
    });
    this.#newestKey = name;
    // Names have whole seconds, and one revision may be saved twice.
    const second = Math.floor(Date.now() / 1000);
    await eventually("the next second begins", () => Math.floor(Date.now() / 1000) > second);
  }

  async #harmMember(): Promise<void> {
    const data = join(this.#scenario.folder, "data");
    if (this.#options.isContinuous) await this.#scenario.uploaded();
    await this.#stop();
    this.#isEmptied = this.#options.fault === "empty volume";
    const path = join(data, "member/snap/db");
    if (this.#isEmptied) rmSync(data, { recursive: true });
    else writeFileSync(path, readFileSync(path, "latin1").replaceAll("victim=", "victim!"), "latin1");
    await this.#start();
    if (!this.#isEmptied) expect(get(this.#scenario.member, "victim")).toMatch(/^victim!/);
  }

  /** What the metrics, the follower's health and the console show. */
  async #reportedVerdict(): Promise<string | undefined> {
    const { member, backup, store } = this.#scenario;
    if (this.#options.isContinuous) return this.#isEmptied ? undefined : backup.judged.verdict;
    const last = new LastBackup(member.platform, formatId(member.clusterId), store);
    await last.check(new AbortController().signal);
    return last.judged.verdict;
  }

  async #check(reported: string | undefined): Promise<void> {
    const scenario = this.#scenario;
    const { target, store } = scenario;
    const { fault, isContinuous } = this.#options;
    const identity = this.#identityFlags;
    const listed = /^Latest state: (\w+)/m.exec(await scenario.succeed("backup", "list", `--dir=${target.url}`))?.[1];
    const status = await readBackupStatus(store, {
      clusterId: undefined,
      revision: undefined,
      nowMs: Date.now(),
      readsBack: true,
    });
    const { dataDir, args } = scenario.restoreArguments(...identity);
    const restore = await scenario.run(...args);
    const isBad = listed === "bad";
    expect(status.latest?.verdict, "doctor").toBe(listed);
    if (isBad) expect([...concernsOf(status, Date.now(), Infinity)].at(0)?.isFailure, "preflight").toBe(true);
    // The member may not have read the result of its last verification.
    if (reported !== undefined && fault !== "corrupt new value") expect(reported === "bad", "metrics").toBe(isBad);
    if (fault !== "corrupt new value" && !(isContinuous && this.#isEmptied))
      expect(isBad, "list").toBe(fault !== "none");
    // A restore replays past a damaged base. Two timelines are ambiguous, and neither is bad.
    const isRefused = fault === "empty object" ? !isContinuous : isBad || this.#isEmptied;
    expect(restore.exit, `restore: ${restore.stderr}`).toBe(Number(isRefused));
    expect((await scenario.run("recover", `--from=${target.url}`, ...identity)).exit === 0, "recover").toBe(!isRefused);
    if (fault !== "empty object") expect(await this.#joins(), "auto-join").toBe(!isRefused);
    if (!isRefused) return expect(await this.#stateOf([])).toEqual(this.#states.at(-1));
    expect(existsSync(join(dataDir, "member"))).toBe(false);
    const states = [];
    for (const flags of choicesIn(restore.stderr)) states.push(await this.#stateOf(flags));
    const written = this.#states.slice(1).map((state) => state.join());
    expect(
      states.filter((state) => written.includes(state.join())),
      restore.stderr,
    ).not.toEqual([]);
  }

  #stateOf(flags: readonly string[]): Promise<State> {
    return this.#scenario.inspect([...this.#identityFlags, ...flags], (member) => keys.map((key) => get(member, key)));
  }

  #joins(): Promise<boolean> {
    const platform = testPlatform();
    const { target, store } = this.#scenario;
    const options = {
      repositories: [() => openStore(platform, target.location)],
      directory: undefined,
      source: undefined,
      timeline: undefined,
      identities: () => Promise.resolve(this.#identities),
    };
    return new BackupSource(options, platform, ["http://localhost:2380"]).pin([store.url]).then(
      () => true,
      () => false,
    );
  }
}

/** Every kind of backup with every fault that applies to it. */
export function historiesOf(seed: number): HistoryOptions[] {
  const faults = ["none", "corrupt value", "corrupt new value", "empty volume", "empty object"] as const;
  return [true, false].flatMap((isContinuous) =>
    [true, false].flatMap((isEncrypted) =>
      faults
        .filter((fault) => isContinuous || fault !== "corrupt new value")
        .map((fault, at) => ({ seed: 100 * seed + at + 10 * Number(isEncrypted), isContinuous, isEncrypted, fault })),
    ),
  );
}
