/** The maintenance tasks and the kills of a soak run. */
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import type { Action } from "./elections.ts";
import type { SoakLoad } from "./load.ts";
import type { SoakProcess } from "./process.ts";

const timeoutMs = 120_000;
const scrapeEveryMs = 1_000;
/** Revisions that a compaction retains. */
const retainedRevisions = 2_000n;

export interface OperatedMember {
  readonly member: SoakProcess;
  /** Connected to this member only, as root. */
  readonly client: Client;
}

export interface OperatorOptions {
  readonly runSeconds: number;
  readonly hasAuth: boolean;
}

export class Operator {
  readonly actions: Action[] = [];
  readonly #timers: NodeJS.Timeout[] = [];
  readonly #members: readonly OperatedMember[];
  readonly #load: SoakLoad;
  readonly #options: OperatorOptions;
  #counter = 0;
  #kills = 0;
  #defragmentations = 0;

  constructor(members: readonly OperatedMember[], load: SoakLoad, options: OperatorOptions) {
    this.#members = members;
    this.#load = load;
    this.#options = options;
  }

  start(): void {
    const { runSeconds, hasAuth } = this.#options;
    // A short run also includes each task.
    const every = (seconds: number): number => Math.min(seconds, runSeconds / 3) * 1000;
    this.#repeat("compact", every(20), () => this.#compact());
    if (this.#members.length > 1) this.#repeat("defragment", every(60), () => this.#defragment());
    this.#repeat("snapshot", every(45), () => this.#snapshot());
    this.#repeat("scrape", scrapeEveryMs, () => this.#scrape());
    if (hasAuth) this.#repeat("user", every(30), () => this.#user());
    if (this.#members.length > 1) this.#repeat("moveLeader", every(90), () => this.#moveLeader());
  }

  /**
   * Kills a member with SIGKILL and restarts it: the leader, unless that is the first member. The first member is never
   * killed, so that its memory is observed over the whole run.
   */
  async killOne(downMs: number): Promise<void> {
    const others = this.#members.slice(1);
    const leader = await this.#leader();
    const victim = others.find((each) => each === leader) ?? others[this.#kills % others.length];
    this.#kills++;
    // The leader may have changed since it was asked for, so a follower's death is recorded too.
    this.#record(`kill of ${victim === leader ? "the leader" : "the follower"} ${victim.member.name}`);
    await victim.member.killAndRestart(downMs);
  }

  stop(): void {
    for (const timer of this.#timers) clearInterval(timer);
  }

  #repeat(task: string, everyMs: number, work: () => Promise<void>): void {
    let isBusy = false;
    const once = async (): Promise<void> => {
      if (isBusy) return;
      isBusy = true;
      await this.#load.count(task, work);
      isBusy = false;
    };
    this.#timers.push(setInterval(() => void once(), everyMs));
  }

  #next(): Client {
    return this.#members[this.#counter++ % this.#members.length].client;
  }

  async #compact(): Promise<void> {
    const revision = this.#load.revision - retainedRevisions;
    if (revision > 0n) await this.#next().call(methods.compact, { revision, physical: true }, { timeoutMs });
  }

  /** Skips the first member. A defragmentation discards all state of the old file, which would hide its growth. */
  async #defragment(): Promise<void> {
    const others = this.#members.slice(1);
    await others[this.#defragmentations++ % others.length].client.call(methods.defragment, {}, { timeoutMs });
  }

  async #snapshot(): Promise<void> {
    const stream = await this.#next().open(methods.snapshot, { timeoutMs });
    await stream.send({});
    stream.halfClose();
    let remaining = 1n;
    for await (const { remainingBytes } of stream) remaining = remainingBytes;
    if (remaining !== 0n) throw new Error("a snapshot ended early");
  }

  async #scrape(): Promise<void> {
    const { member } = this.#members[this.#counter++ % this.#members.length];
    for (const path of ["/metrics", "/health", "/version"]) {
      const status = await member.request(path);
      if (status !== 200) throw new Error(`${path} has the status ${status}`);
    }
    const key = Buffer.from("/soak/keys/000000001").toString("base64");
    await member.request("/v3/kv/range", JSON.stringify({ key }));
  }

  async #user(): Promise<void> {
    const client = this.#next();
    const name = `visitor-${this.#counter}`;
    await client.call(methods.userAdd, { name, password: "soak" }, { timeoutMs });
    await client.call(methods.userGrantRole, { user: name, role: "soak" }, { timeoutMs });
    await client.call(methods.userDelete, { name }, { timeoutMs });
  }

  async #moveLeader(): Promise<void> {
    const leader = await this.#leader();
    const followers = this.#members.filter((each) => each !== leader);
    const target = followers[this.#counter++ % followers.length];
    const { header } = await target.client.call(methods.status, {}, { timeoutMs });
    this.#record(`leadership transfer to ${target.member.name}`);
    await leader?.client.call(methods.moveLeader, { targetID: header?.memberId ?? 0n }, { timeoutMs });
  }

  async #leader(): Promise<OperatedMember | undefined> {
    const all = await Promise.all(this.#members.map(({ client }) => client.call(methods.status, {}, { timeoutMs })));
    return this.#members.find((_, number) => all[number].header?.memberId === all[number].leader);
  }

  #record(description: string): void {
    this.actions.push({ atMs: Date.now(), description });
  }
}
