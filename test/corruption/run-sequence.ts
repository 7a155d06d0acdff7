/** Runs a sequence, and after each action compares the members and `doctor` with the model. */
import { expect } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { CellCluster, contentsOf, rightValue, wrongValue } from "./cell-cluster.ts";
import type { Deployment } from "./deployment.ts";
import type { Lineage, ModelMember } from "./lineage.ts";
import { differenceIn } from "./operator.ts";
import type { Action, Sequence } from "./sequences.ts";

const disputed = "quorate_server_database_disputed";
/** The longest pause between two attempts of a verification, and some time for the attempt. */
const retrySecondsMax = 310;

export class SequenceRun {
  readonly #sequence: Sequence;
  readonly #model: Lineage;
  readonly #deployment: Deployment;
  readonly #cluster: CellCluster;
  readonly #ids = new Map<string, bigint>();

  constructor(sequence: Sequence, model: Lineage, deployment: Deployment) {
    this.#sequence = sequence;
    this.#model = model;
    this.#deployment = deployment;
    this.#cluster = new CellCluster(deployment, sequence.programs.length);
  }

  /** @param ending - continues the sequence with events that the model does not cover. */
  async run(ending?: (cluster: CellCluster) => Promise<void>): Promise<void> {
    const done: string[] = [];
    try {
      await this.#prepare();
      for (const action of this.#sequence.actions(this.#model)) {
        done.push(Object.values(action).join(" "));
        await this.#perform(action);
        if (action.kind !== "lead") await this.#check();
      }
      if (ending !== undefined) await ending(this.#cluster);
      else if (this.#model.origin === undefined) await this.#expectAllVerified();
    } catch (cause) {
      const { programs, database } = this.#sequence;
      const members = this.#model.members.map((member) => JSON.stringify(member));
      throw new Error([`${database}, ${programs.join()}: ${done.join("; ")}`, ...members].join("\n"), { cause });
    }
  }

  async #prepare(): Promise<void> {
    const cluster = this.#cluster;
    for (const [at, name] of cluster.names.entries()) this.#model.add(name, this.#sequence.programs[at], false);
    for (const name of cluster.names) cluster.launch(name);
    await cluster.untilServing();
    for (const { name, ID } of (await cluster.call("m1", methods.memberList, {})).members) this.#ids.set(name, ID);
    await this.#lead("m1");
    await cluster.putValue();
    if (this.#sequence.database === "large") await this.#deployment.enlarge();
    await cluster.compact(cluster.names);
    await cluster.outrun(cluster.names);
  }

  async #perform(action: Action): Promise<void> {
    const [cluster, model] = [this.#cluster, this.#model];
    switch (action.kind) {
      case "compact":
        return cluster.compact(cluster.names);
      case "corrupt":
        model.corrupt(action.name);
        return cluster.corrupt(action.name);
      case "lead":
        return this.#lead(action.name);
      case "restart":
      case "upgrade":
        return this.#restart(action.name, action.kind === "upgrade");
      case "add":
        return this.#add(action);
      case "lag":
        return this.#lag(action);
      case "promote":
        await this.#change("promote", () => cluster.call(model.leader, methods.memberPromote, this.#id(action.name)));
        model.member(action.name).isLearner = false;
        return cluster.untilServing([action.name]);
      case "remove":
        return this.#remove(action.name);
    }
  }

  #id(name: string): { readonly ID: bigint } {
    return { ID: this.#ids.get(name)! };
  }

  /** Members reject a membership change until they have been connected for five seconds. */
  #change(what: string, request: () => Promise<unknown>): Promise<void> {
    return this.#cluster.until(`the members accept: ${what}`, request);
  }

  async #lead(name: string): Promise<void> {
    this.#model.leader = this.#cluster.writer = name;
    await this.#cluster.makeLeader(name, this.#cluster.names);
  }

  /** An upgrade replaces the program with this release. */
  async #restart(name: string, isUpgrade = false): Promise<void> {
    await this.#deployment.kill(name);
    this.#model.restart(name);
    if (isUpgrade) this.#model.member(name).program = "quorate";
    this.#cluster.launch(name);
    await this.#cluster.untilServing([name]);
    await this.#lead(this.#model.leader);
  }

  async #remove(name: string): Promise<void> {
    const [cluster, model] = [this.#cluster, this.#model];
    await this.#change("remove", async () => {
      await cluster.call(model.leader, methods.memberRemove, this.#id(name));
      model.remove(name);
    });
    await this.#deployment.kill(name);
    cluster.names.splice(cluster.names.indexOf(name), 1);
  }

  async #add({ name, program, isLearner }: Action & { readonly kind: "add" }): Promise<void> {
    const [cluster, model] = [this.#cluster, this.#model];
    const request = { peerURLs: [this.#deployment.peerUrl(name)], isLearner };
    await this.#change("add", async () =>
      this.#ids.set(name, (await cluster.call(model.leader, methods.memberAdd, request)).member!.ID),
    );
    model.add(name, program, isLearner);
    cluster.names.push(name);
    if (!(await this.#receive(name, true))) await this.#remove(name);
  }

  async #lag({ name, absent }: Action & { readonly kind: "lag" }): Promise<void> {
    const [cluster, model] = [this.#cluster, this.#model];
    const others = cluster.names.filter((other) => other !== name);
    await this.#deployment.kill(name);
    model.restart(name);
    await cluster.outrun(others);
    if (absent !== undefined) await this.#deployment.kill(absent);
    const wasWrong = model.member(name).isWrong;
    const isServing = await this.#receive(name, false, absent);
    if (absent !== undefined) await this.#restart(absent);
    if (!isServing) return this.#remove(name);
    const { isWrong, isUndetectable, program } = model.member(name);
    if (wasWrong || !isWrong || isUndetectable || program === "upstream") return;
    const place = this.#deployment.snapDir(name);
    const kept = place.disk.list(place.path).filter((file) => file.endsWith(".replaced"));
    expect(
      kept.some((file) => contentsOf(place, file).includes(rightValue)),
      "its intact file is kept",
    ).toBe(true);
  }

  /** Starts a member that needs the leader's snapshot. @returns false if it rejects that. */
  async #receive(name: string, isNew: boolean, absent?: string): Promise<boolean> {
    const [cluster, model] = [this.#cluster, this.#model];
    const receiver = model.member(name);
    const scansBefore = await this.#largeScans(name, absent);
    cluster.launch(name, "--initial-cluster-state=existing");
    let isRejecting = false;
    await cluster.until(`${name} serves`, async () => {
      isRejecting = (await cluster.metric(name, "quorate_network_snapshot_backoff_seconds")) > 0;
      return (
        isRejecting || cluster.call(name, methods.range, { key: Uint8Array.of(1), serializable: receiver.isLearner })
      );
    });
    if (isRejecting) {
      const isKeptOut = !receiver.isWrong && !model.member(model.leader).isWrong && !receiver.isLearner;
      const { hasTwoWrongVotes } = model;
      expect(model.origin === undefined || (isKeptOut && !hasTwoWrongVotes), "it rejects an intact leader").toBe(false);
      return false;
    }
    // A leader retains its Raft log for a while after it has sent a snapshot.
    if ((await cluster.metric(name, "etcd_snap_db_save_total_duration_seconds_count")) === 0) return true;
    model.copyLeader(name, isNew);
    if (model.origin === undefined) expect(await this.#largeScans(name, absent)).toEqual(scansBefore);
    await this.#expectAlert(receiver, absent);
    return true;
  }

  #largeScans(...except: readonly (string | undefined)[]): Promise<number[]> {
    const large = this.#model.members.filter(
      ({ name, program }) => program === "upstream" && this.#sequence.database === "large" && !except.includes(name),
    );
    return Promise.all(large.map(({ name }) => this.#deployment.scans(name)));
  }

  /** A voter that has installed a wrong copy reports that at once, if an intact witness has provided its hash. */
  async #expectAlert(receiver: ModelMember, absent: string | undefined): Promise<void> {
    if (!receiver.isWrong || receiver.isUndetectable || receiver.isLearner || receiver.program === "upstream") return;
    const isAsked = ({ program }: ModelMember): boolean =>
      program === "quorate" || (program === "upstream" && this.#sequence.database === "small");
    if (!this.#model.voters.some((voter) => !voter.isWrong && voter.name !== absent && isAsked(voter))) return;
    expect(await this.#cluster.metric(receiver.name, disputed), "it reports the dispute").toBeGreaterThan(0);
    const diagnosis = await this.#deployment.doctor({
      scansUpstream: false,
      checksBackups: false,
      via: this.#model.leader,
    });
    expect(differenceIn(diagnosis)?.severity).toBe("critical");
  }

  async #check(): Promise<void> {
    const [cluster, model] = [this.#cluster, this.#model];
    // Lets each unverified member notice the change.
    await this.#deployment.sleep(1_500);
    for (const { name, isWrong } of model.members) {
      expect(cluster.holds(name, wrongValue), `the model knows the value of ${name}`).toBe(isWrong);
      if (model.origin === undefined) expect(await cluster.metric(name, disputed)).toBe(0);
    }
    for (const { name, program, isUndetectable } of model.wrongCopies)
      if (program !== "upstream" && !isUndetectable)
        expect(await cluster.isUnverified(name), `the wrong copy of ${name} is unverified`).toBe(true);
    if (model.origin !== undefined) await this.#checkDoctor();
  }

  async #checkDoctor(): Promise<void> {
    const model = this.#model;
    const diagnosis = await this.#deployment.doctor({ scansUpstream: true, checksBackups: false, via: model.leader });
    const difference = differenceIn(diagnosis);
    const text = JSON.stringify(difference);
    if (new Set(model.voters.map(({ isWrong }) => isWrong)).size > 1) expect(difference).toBeDefined();
    if (difference === undefined || model.members.some(({ isUndetectable }) => isUndetectable)) return;
    const { advice, members } = difference;
    const outvoted = /^The majority contradicts (.*?):/.exec(advice)?.[1].match(/m\d+/g);
    const blamed = advice.startsWith("The voters agree") ? members : (outvoted ?? []);
    expect(
      blamed.filter((name) => !model.member(name).isWrong),
      `doctor blames no intact member: ${text}`,
    ).toEqual([]);
    const wrong = model.members.filter(({ isWrong }) => isWrong).map(({ name }) => name);
    const originals = model.voters.filter(({ isWrong, source }) => !isWrong && source === undefined);
    if (originals.length >= 2 && model.voters.length === model.members.length)
      expect([...blamed].sort(), `two members that copied nobody decide: ${text}`).toEqual(wrong.sort());
  }

  /** Large upstream members are compared after two compactions. A declining member verifies by rules that are not emulated. */
  async #expectAllVerified(): Promise<void> {
    const [cluster, { members, leader }] = [this.#cluster, this.#model];
    for (const { name, program } of members) if (program === "declining") await this.#restart(name, true);
    if (this.#sequence.database === "large" && members.some(({ program }) => program === "upstream"))
      for (let count = 0; count < 2; count++) await cluster.compact(cluster.names);
    const unverified = async (): Promise<string[]> => {
      const states = await Promise.all(cluster.names.map((name) => cluster.isUnverified(name)));
      return cluster.names.filter((_, at) => states[at]);
    };
    for (let seconds = 0; seconds < retrySecondsMax && (await unverified()).length > 0; seconds += 5)
      await this.#deployment.sleep(5_000);
    expect(await unverified()).toEqual([]);
    const { findings } = await this.#deployment.doctor({ scansUpstream: false, checksBackups: false, via: leader });
    expect(findings.filter(({ check }) => ["inconsistent-data", "snapshot-conflict", "alarm"].includes(check))).toEqual(
      [],
    );
  }
}
