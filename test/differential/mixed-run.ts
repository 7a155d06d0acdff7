/** Sends requests through all members of one cluster while members restart, and compares the members' states. */
import { eventually } from "../support/eventually.ts";
import type { Deployment, Member } from "./deployment.ts";
import { isSet, type Message, messageOf, messagesOf, numberOf, textOf } from "./message.ts";
import { describe, firstMismatch } from "./mismatch.ts";
import type { Call, Difference, Plan, Restart } from "./plan.ts";
import { readReplicas } from "./replicas.ts";
import { Session } from "./session.ts";
import { activatedAlarm, type Avoidance, avoidances, endsWithDowngrade } from "./upstream-defects.ts";

const inFlightMax = 9;

/** A proposal that is lost in a leader change gets no response for many seconds. */
const requestTimeoutMs = 1500;

export class MixedRun {
  readonly differences: Difference[] = [];
  position = 0;
  readonly #plan: Plan;
  readonly #deployment: Deployment;
  readonly #session: Session;
  readonly #inFlight = new Set<Promise<unknown>>();
  /** One member restarts at a time, so the cluster keeps its quorum. */
  #restart: Promise<void> = Promise.resolve();
  #restarting: Member | undefined;
  /**
   * If upstream installs a snapshot directly after its start, it overwrites the snapshot's `confState` row with the state that
   * it has replayed from its WAL. So it must not miss a change of the members: such a change waits for its restart, and its
   * restart waits for a check of earlier changes.
   */
  #upstreamRestart: Promise<void> = Promise.resolve();
  #hasUncheckedMembers = false;
  #isAuthEnabled = false;
  #alarms = new Set<number>();

  constructor(plan: Plan, deployment: Deployment) {
    this.#plan = plan;
    this.#deployment = deployment;
    this.#session = new Session(deployment.learnerPort);
  }

  async run(): Promise<void> {
    const { members } = this.#deployment;
    for (const [position, member] of members.entries()) {
      const header = messageOf(await this.#session.request(member, "Maintenance/Status"), "header");
      this.#session.memberIds.set(`member${position}`, BigInt(textOf(header, "member_id")));
    }
    try {
      for (const step of [...this.#plan.steps, { check: true } as const]) {
        if ("call" in step && this.#mayCompactAtZero(step)) await this.#call(step).then(() => this.#check());
        else if ("call" in step) await this.#call(step);
        else if ("restart" in step) await this.#beginRestart(step);
        else if ("replace" in step) await this.#replace(step.replace);
        else if ("check" in step) await this.#check();
        if (this.differences.length > 0 || this.#hasCrashed()) return;
        if (this.#plan.setup.concurrent !== true) await Promise.all([...this.#inFlight, this.#restart]);
        this.position++;
      }
    } finally {
      await Promise.allSettled([...this.#inFlight, this.#restart]);
    }
  }

  async #call(step: Call): Promise<void> {
    if (this.#plan.setup.snapshots === true && /^Cluster\/Member(Add|Remove|Promote)$/.test(step.call)) {
      await this.#upstreamRestart;
      this.#hasUncheckedMembers = true;
    }
    while (this.#inFlight.size >= inFlightMax) await Promise.race(this.#inFlight);
    const available = this.#deployment.members.filter((member) => member !== this.#restarting);
    const wanted = this.#deployment.members[step.via ?? 0];
    const member = available.includes(wanted) ? wanted : available[this.position % available.length];
    let avoid = this.#avoidances(step, member);
    const isAlone = avoid.has("alone") || avoid.has("alone as root");
    if (isAlone) {
      await Promise.all(this.#inFlight);
      avoid = this.#avoidances(step, member);
    }
    const proposer = avoid.has("through quorate") ? available.find(({ program }) => program === "quorate") : member;
    if (avoid.has("skip") || proposer === undefined) return;
    if (step.call === "Auth/AuthEnable") this.#isAuthEnabled = true;
    if (activatedAlarm(step) !== 0) this.#alarms.add(activatedAlarm(step));
    if (!isAlone) {
      const sent = this.#session.send(proposer, step, requestTimeoutMs).finally(() => this.#inFlight.delete(sent));
      this.#inFlight.add(sent);
      return;
    }
    if (avoid.has("alone as root")) {
      this.#session.forgetTokens();
      // Without a token, the request would not be root's. A member that lags would attach an old auth revision.
      await this.#catchUp(proposer);
    }
    await this.#session.send(proposer, avoid.has("alone as root") ? { ...step, as: "root" } : step, requestTimeoutMs);
    if (!/Alarm|AuthEnable|AuthDisable/.test(step.call)) return;
    await this.#readSituation(proposer);
    // quorate's checks before a proposal must see the new situation.
    await Promise.all(available.map((other) => this.#catchUp(other)));
  }

  /**
   * Upstream does not resume a compaction at revision 0 after a crash, so a check must commit it before the next kill.
   * A negative relative revision may reach 0 before the request is sent.
   */
  #mayCompactAtZero(step: Call): boolean {
    const session = this.#session;
    return step.call === "KV/Compact" && session.compacted === 0 && session.compactionRevisionOf(step) <= 0;
  }

  #avoidances(step: Call, { program }: Member): Set<Avoidance> {
    const { setup, demonstrates } = this.#plan;
    const situation = { ...setup, proposer: program, isAuthEnabled: this.#isAuthEnabled, alarms: this.#alarms };
    return avoidances(step, { ...situation, endsWithDowngrade: endsWithDowngrade(this.#plan) }, demonstrates);
  }

  async #beginRestart({ restart, via = 0, swap = false }: Restart): Promise<void> {
    await this.#restart;
    const { members } = this.#deployment;
    const member = members[via];
    const canSwap = swap && members.some((other) => other !== member && other.program === member.program);
    // A request that was routed to one program must not reach the other.
    if (canSwap) await Promise.all(this.#inFlight);
    const swapped = member.program === "quorate" ? "upstream" : "quorate";
    const program = canSwap ? swapped : member.program;
    if (program === "upstream" && this.#hasUncheckedMembers) await this.#check();
    this.#restarting = member;
    this.#restart = (async () => {
      await this.#deployment.stop(member, restart);
      member.program = program;
      await this.#deployment.launch(member);
      this.#restarting = undefined;
    })();
    if (program === "upstream") this.#upstreamRestart = this.#restart;
    // The next restart or check reports a failure.
    this.#restart.catch(() => {});
  }

  async #replace(position: number): Promise<void> {
    // The replacement would hide a divergence of this member.
    await this.#check();
    const { members, setup } = this.#deployment;
    const member = members[position];
    const peers = members.filter((other) => other !== member);
    // Without a 3.5 member, the cluster would upgrade to 3.6.
    if (setup.version === "3.5" && peers.every(({ program }) => program === "quorate")) return;
    if (this.differences.length > 0) return;
    const session = this.#session;
    /** Sends the next request that is needed until there is none, because the outcome of a request may be unknown. */
    const reconfigure = (what: string, next: (listed: Message[]) => [string, Message] | undefined): Promise<void> =>
      this.#retried(what, async () => {
        const list = await session.request(peers[0], "Cluster/MemberList", { linearizable: true }, requestTimeoutMs);
        const request = next(messagesOf(list, "members"));
        if (request === undefined) return undefined;
        await session.request(peers[0], `Cluster/${request[0]}`, request[1], requestTimeoutMs);
        return false;
      });
    const isMember = (listed: Message): boolean => textOf(listed, "peerURLs") === member.peerUrl;
    member.isLeaving = true;
    await reconfigure("the member and all learners are removed", (listed) => {
      const removed = listed.find((other) => isSet(other, "isLearner")) ?? listed.find(isMember);
      return removed && ["MemberRemove", { ID: removed["ID"] }];
    });
    await member.stop("SIGTERM");
    await reconfigure("the member is added", (listed) =>
      listed.some(isMember) ? undefined : ["MemberAdd", { peerURLs: [member.peerUrl], isLearner: true }],
    );
    await this.#catchUp(peers[1]);
    await this.#deployment.rejoin(member);
    await reconfigure("the member is promoted", (listed) => {
      const added = listed.find(isMember);
      session.memberIds.set(`member${position}`, BigInt(textOf(added, "ID")));
      return isSet(added, "isLearner") ? ["MemberPromote", { ID: added?.["ID"] }] : undefined;
    });
    session.memberIds.delete("learner");
    this.#hasUncheckedMembers = setup.snapshots === true;
  }

  async #check(): Promise<void> {
    await Promise.all([...this.#inFlight, this.#restart]);
    this.#hasUncheckedMembers = false;
    const { members, folder } = this.#deployment;
    const replicas = await this.#retried("the members have applied the same entries", async () => {
      await Promise.all(members.map((member) => this.#catchUp(member)));
      return readReplicas(this.#session, members, folder);
    });
    for (let at = 1; at < members.length; at++) {
      const mismatch = firstMismatch(replicas[0], replicas[at]);
      if (mismatch === undefined) continue;
      const detail = describe(mismatch, members[0].label, members[at].label);
      this.differences.push({ kind: `members differ: ${mismatch.path[0]}`, step: this.position, detail });
      return;
    }
    await this.#readSituation(members[0]);
  }

  /** A linearizable read. */
  async #catchUp(member: Member): Promise<void> {
    await this.#retried(`${member.label} serves a read`, () =>
      this.#session.request(member, "KV/Range", { key: "a", count_only: true }, requestTimeoutMs),
    );
  }

  async #readSituation(member: Member): Promise<void> {
    await this.#retried("the alarms and the auth status are known", async () => {
      const alarms = messagesOf(
        await this.#session.request(member, "Maintenance/Alarm", {}, requestTimeoutMs),
        "alarms",
      );
      this.#alarms = new Set(alarms.map((alarm) => numberOf(alarm, "alarm")));
      this.#isAuthEnabled = isSet(
        await this.#session.request(member, "Auth/AuthStatus", {}, requestTimeoutMs),
        "enabled",
      );
    });
  }

  /** Like `eventually`, but stops when a member has crashed. */
  async #retried<Result>(what: string, attempt: () => Promise<Result | false>): Promise<Result> {
    const result = await eventually(what, () => (this.#hasCrashed() ? undefined : attempt()));
    if (this.#hasCrashed()) throw new Error("a member crashed");
    return result as Result;
  }

  #hasCrashed(): boolean {
    return this.#deployment.members.some(({ crash }) => crash !== undefined);
  }
}
