/** Takes one cluster through one transition, and observes the calls. */
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../../support/eventually.ts";
import { isSet, type Message, messageOf, messagesOf, numberOf, textOf } from "../message.ts";
import {
  compactedRevision,
  type Fixture,
  leaseSeconds,
  limitMs,
  type Probe,
  type Transport,
  transports,
} from "./calls.ts";
import { type Client, ends, type Exchange, GrpcClient, JsonClient } from "./clients.ts";
import type { Cluster } from "./cluster.ts";
import { leftBehind, type Marks, type Observation, relativeResponse, textOfResponse } from "./observation.ts";
import type { State } from "./states.ts";

/** Above the default, so that a busy machine causes fewer elections. */
const electionMs = 1500;
/** The longest that a busy machine may take to deliver a batch of calls. */
const arrivalMs = 2000;
/** The time for effects that nothing announces, such as the deletion of a cancelled waiter's key. */
const settleMs = 1000;
/** How long a call may outlast the request timeout, or the healing, before it counts as open. */
const overdueMs = 3000;

const fixturesPerBatch = 50;

/** The cluster did not reach the intended state, so the calls show nothing. */
export class SetupError extends Error {}

interface Cell extends Probe {
  readonly fixture: Fixture;
  exchange?: Exchange;
  /** For a standing call, the time at which it was continued. */
  sentAt?: number;
}

/** `serves`: the member responds to a status request. `follows`: it also still knows a leader. */
type Presence = "absent" | "serves" | "follows";

interface Clients {
  readonly grpc: GrpcClient;
  readonly json: JsonClient;
  readonly proxy: GrpcClient;
  readonly proxyHttp: JsonClient;
}

const revisionOf = (response: Message): number => numberOf(messageOf(response, "header"), "revision");

export class Trial {
  readonly observations: Observation[] = [];
  readonly #cluster: Cluster;
  readonly #state: State;
  readonly #cells: Cell[];
  readonly #electionMs: number;
  #connected: Clients | undefined;
  #marks: Marks = { revision: 0, term: 0, advanced: undefined };
  #probedAt: number | undefined;

  constructor(cluster: Cluster, state: State, probes: readonly Probe[]) {
    this.#cluster = cluster;
    this.#state = state;
    this.#electionMs = state.isUnaware === true ? 4000 : electionMs;
    this.#cells = probes
      .filter(({ name, transport }) => state.without?.test(`${name}/${transport}`) !== true)
      .map((probe, at) => {
        const key = `${probe.name}.${probe.transport}.${probe.limit}`;
        return { ...probe, fixture: { key, lease: 2 * at + 1, holder: 2 * at + 2, held: {} } };
      });
  }

  /** @throws {SetupError} for any failure before the calls are made. */
  async run(): Promise<void> {
    try {
      await this.#prepare();
      await this.#state.play(this, this.#cluster);
      await this.#healAndObserve();
    } catch (error) {
      throw this.#probedAt === undefined ? new SetupError("the setup failed", { cause: error }) : error;
    } finally {
      for (const { exchange } of this.#cells) exchange?.finish(ends.cancelled);
      for (const client of Object.values<Client>({ ...this.#connected })) client.close();
    }
  }

  clientOf(transport: Transport, method = ""): Client {
    return this.#clients[transport === "proxy" && method.startsWith("/") ? "proxyHttp" : transport];
  }

  /** Writes through the other members, so that a stale revision differs from a current one. */
  async advance(): Promise<void> {
    const put = (): Promise<Message> => this.#cluster.third.client.call("KV/Put", { key: "mark" }, limitMs);
    this.#marks = { ...this.#marks, advanced: revisionOf(await eventually("the others write", put)) };
  }

  /**
   * Makes the calls, and continues or cancels the standing ones. Calls without a limit come last, so that a short fault ends
   * before their request timeout.
   */
  async probe(member: Presence = "serves"): Promise<void> {
    for (const limit of ["cancel", "deadline", "none"] as const) {
      const cells = this.#cells.filter((cell) => cell.limit === limit);
      const sentAt = (this.#probedAt = performance.now());
      for (const cell of cells) {
        const exchange = cell.exchange ?? this.#start(cell);
        cell.sentAt = sentAt;
        if (cell.call.next !== undefined) exchange.send(cell.call.next(cell.fixture));
      }
      if (member !== "absent") await this.#awaitArrival(member);
      const tookMs = Math.round(performance.now() - sentAt);
      if (limit !== "cancel" && tookMs > arrivalMs) throw new SetupError(`the calls took ${tookMs} ms to arrive`);
      if (limit !== "cancel") continue;
      setTimeout(() => cells.forEach(({ exchange }) => exchange?.finish(ends.cancelled)), limitMs);
    }
  }

  /** A member has seen the earlier calls of a transport when it responds to a status request. */
  async #awaitArrival(member: Presence): Promise<void> {
    const request = (transport: Transport): Exchange =>
      this.clientOf(transport).start("Maintenance/Status", {}, { deadlineMs: 10_000 });
    const statuses = transports.map(request);
    await Promise.all(statuses.map(({ ended }) => ended));
    const failed = statuses.find(({ responses }) => responses.length === 0);
    if (failed !== undefined) throw new Error(`a status request failed: ${failed.end}`);
    if (member === "follows" && statuses.some(({ responses }) => !isSet(responses[0].message, "leader"))) {
      throw new SetupError("the member lost its leader before the calls arrived");
    }
  }

  /** The gateway counts a deadline from the arrival of the request. */
  async outlastDeadlines(): Promise<void> {
    const limited = this.#cells.filter(({ limit }) => limit !== "none").map(async ({ exchange }) => exchange?.ended);
    await Promise.race([Promise.all(limited), this.#sleepUntil(limitMs + arrivalMs)]);
    await sleep(settleMs / 2);
  }

  /** A linearizable read may wait for the previous ReadIndex to time out, and then for its own. */
  outlastRequests(): Promise<void> {
    return this.#sleepUntil(2 * this.#requestTimeoutMs + overdueMs);
  }

  /** etcd's formula. */
  get #requestTimeoutMs(): number {
    return 5000 + 2 * this.#electionMs;
  }

  #sleepUntil(msAfterProbing: number): Promise<void> {
    return sleep(Math.max(0, (this.#probedAt ?? 0) + msAfterProbing - performance.now()));
  }

  get #clients(): Clients {
    const { probed, proxyUrl, secureContext } = this.#cluster;
    return (this.#connected ??= {
      grpc: new GrpcClient(probed.url, secureContext),
      json: new JsonClient(probed.url, secureContext),
      proxy: new GrpcClient(proxyUrl, secureContext),
      proxyHttp: new JsonClient(proxyUrl, secureContext),
    });
  }

  #start(cell: Cell): Exchange {
    const { call, transport, limit, fixture } = cell;
    const options = { deadlineMs: limit === "deadline" ? limitMs : undefined, requiresLeader: call.requiresLeader };
    cell.exchange = this.clientOf(transport, call.method).start(call.method, call.request?.(fixture) ?? {}, options);
    return cell.exchange;
  }

  async #prepare(): Promise<void> {
    const [cluster, { role, flags = [] }] = [this.#cluster, this.#state];
    await cluster.start({
      hasLearner: role === "learner",
      flagsOf: (isProbed) => [...flags, `--election-timeout=${isProbed ? this.#electionMs : electionMs}`],
    });
    const leader = role === "leader" ? cluster.probed : cluster.second;
    await cluster.lead(leader);
    const { client } = leader;
    const mark = async (): Promise<number> => {
      const revision = revisionOf(await client.call("KV/Put", { key: "mark" }));
      for (const member of cluster.members) {
        await eventually(`${member.name} is up to date`, async () => {
          return revisionOf(await cluster.status(member)) >= revision;
        });
      }
      return revision;
    };
    for (let at = 0; at < this.#cells.length; at += fixturesPerBatch) {
      await Promise.all(this.#cells.slice(at, at + fixturesPerBatch).map((cell) => createFixture(client, cell)));
    }
    await mark();
    const term = numberOf(await cluster.status(leader), "raftTerm");
    for (const transport of ["grpc", "proxy"] as const) {
      await eventually(`${transport} serves`, () => this.#clients[transport].call("Maintenance/Status"), {
        pauseMs: 100,
      });
    }
    await this.#clients.json.connect(this.#cells.filter(({ transport }) => transport === "json").length + 5);
    await Promise.all(this.#cells.filter(({ call }) => call.isStanding).map((cell) => this.#establish(cell)));
    // A waiter reads the queue after it has written its key, and upstream's proxy responds before it has a watch.
    await sleep(settleMs / 2);
    this.#marks = { revision: await mark(), term, advanced: undefined };
    await this.#requireTerm(term);
    if ((await cluster.leaderAt(cluster.probed)) !== leader) throw new SetupError("an unplanned election");
  }

  async #requireTerm(term: number): Promise<void> {
    const status = await this.#cluster.status(this.#cluster.third);
    if (numberOf(status, "raftTerm") !== term) throw new SetupError("an unplanned election");
  }

  /** Waits until a stream has a response, or a waiter has its key. */
  async #establish(cell: Cell): Promise<void> {
    const exchange = this.#start(cell);
    const key = `${cell.fixture.key}/${cell.fixture.lease.toString(16)}`;
    const isEstablished = async (): Promise<boolean> => {
      if (exchange.end !== undefined || exchange.responses.length > 0) return true;
      if (cell.call.isEndless === true) return false;
      return numberOf(await this.#cluster.second.client.call("KV/Range", { key }), "count") > 0;
    };
    // A learner rejects these calls, and a proxy may retry them.
    if (this.#state.role === "learner") await Promise.race([exchange.ended, sleep(settleMs)]);
    else await eventually(`${cell.fixture.key} is established`, isEstablished, { limitMs: 10_000, pauseMs: 50 });
  }

  async #healAndObserve(): Promise<void> {
    if (this.#cells.length === 0) return;
    const cluster = this.#cluster;
    const healedAt = performance.now();
    await cluster.network.run("heal");
    await Promise.all(cluster.members.filter(({ process }) => !process).map((member) => cluster.launch(member)));
    await this.#awaitService();
    const servedAt = performance.now();
    const limit = Math.max(servedAt, (this.#probedAt ?? 0) + this.#requestTimeoutMs) + overdueMs;
    const awaitEnds = async (cells: readonly Cell[], until: number): Promise<void> => {
      while (performance.now() < until && cells.some(({ exchange }) => exchange?.end === undefined)) await sleep(50);
      await sleep(settleMs);
    };
    const finite = this.#cells.filter(({ call }) => call.isEndless !== true);
    await awaitEnds(
      finite.filter(({ call }) => call.isStanding !== true),
      limit,
    );
    const releasedAt = performance.now();
    await Promise.all(this.#cells.map((cell) => release(cluster.second.client, cell)));
    // On a starting member, the deadline of a JSON stream begins only when the member serves.
    const expiring = this.#cells.filter((cell) => cell.limit === "deadline");
    await awaitEnds([...finite, ...expiring], performance.now() + overdueMs);
    if (this.#state.keepsLeader === true) await this.#requireTerm(this.#marks.term);
    await this.#observe([healedAt, servedAt, releasedAt]);
  }

  async #awaitService(): Promise<void> {
    const request = { key: "mark", serializable: this.#state.role === "learner" };
    const clients = [...this.#cluster.members.map(({ client }) => client), this.#clients.proxy];
    for (const client of clients) {
      await eventually("the cluster has healed", () => client.call("KV/Range", request, limitMs), { pauseMs: 100 });
    }
  }

  /** @param steps - when the fault ended, all members served again, and the waiters were released. */
  async #observe(steps: readonly number[]): Promise<void> {
    const [cluster, marks] = [this.#cluster, this.#marks];
    const { client } = cluster.second;
    const kvs = messagesOf(await client.call("KV/Range", { key: "\0", range_end: "\0" }), "kvs");
    const leases = messagesOf(await client.call("Lease/LeaseLeases"), "leases").map((lease) => numberOf(lease, "ID"));
    const history = client.start("KV/Range", { key: "mark", revision: compactedRevision - 1 });
    await history.ended;
    for (const { name, call, transport, limit, fixture, exchange, sentAt = 0 } of this.#cells) {
      const responses = (exchange?.responses ?? []).map(({ message, at }) =>
        relativeResponse(message, { cluster, marks, fixture, isHealed: at > steps[0] }),
      );
      // The checks of /readyz are in the order of a Go map.
      if (call.method.startsWith("/")) responses.sort((a, b) => textOf(a, "line").localeCompare(textOf(b, "line")));
      const endedAt = exchange?.endedAt;
      this.observations.push({
        call: name,
        transport,
        limit,
        end: exchange?.end ?? "open",
        responses: responses.map((response) => textOfResponse(response, fixture)).join(" "),
        left: name === "compact" ? `oldest revision: ${history.end}` : leftBehind(fixture, kvs, new Set(leases)),
        times:
          endedAt === undefined ? [] : [Math.min(sentAt, endedAt), ...steps].map((step) => Math.round(endedAt - step)),
      });
    }
  }
}

async function createFixture(client: GrpcClient, { call: { needs = [] }, fixture }: Cell): Promise<void> {
  const { key, lease, holder } = fixture;
  if (needs.includes("key")) await client.call("KV/Put", { key, value: "initial" });
  if (needs.includes("lease")) await client.call("Lease/LeaseGrant", { ID: lease, TTL: leaseSeconds });
  if (!needs.includes("holder")) return;
  await client.call("Lease/LeaseGrant", { ID: holder, TTL: leaseSeconds });
  const held = { key: `${key}/${holder.toString(16)}`, value: "initial", lease: holder };
  fixture.held = { ...held, ...(await client.call("KV/Put", held)) };
}

/** Gives a call that is still open something to report. */
async function release(client: GrpcClient, { call, fixture: { key, holder, held } }: Cell): Promise<void> {
  if (call.method === "Watch/Watch") await client.call("KV/Put", { key, value: "healed" });
  else if (call.method === "Election/Observe")
    await client.call("KV/Put", { key: held["key"], value: "healed", lease: holder });
  else if (call.isStanding === true && call.needs?.includes("holder"))
    await client.call("Lease/LeaseRevoke", { ID: holder });
}
