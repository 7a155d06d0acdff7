/** The client of one cluster: it holds the users' tokens and resolves the symbols in requests. */
import { defaultTimeoutMs } from "../support/process.ts";
import type { Status } from "./connection.ts";
import type { Member } from "./deployment.ts";
import { decode, encode, type Message, messageOf, methodOf, numberOf, rewrite, textOf, valuesOf } from "./message.ts";
import { type Call, forger, password } from "./plan.ts";

export interface Outcome extends Status {
  /** At most one, except from streaming methods. */
  readonly responses: readonly Message[];
}

/** The ID of no member. */
const unknownMember = 0x1234n;

const staleToken = /invalid auth token|revision of auth store is old/;

export class Session {
  /** The newest revision seen: the symbol `revision`. */
  revision = 1;
  /** The revision of the last successful compaction: the symbol `compacted`. */
  compacted = 0;
  /** The IDs of the initial members (`member0`, ...) and of the last added learner (`learner`). */
  readonly memberIds = new Map<string, bigint>();
  readonly #tokens = new Map<string, string>();
  readonly #learnerPort: number;

  constructor(learnerPort: number) {
    this.#learnerPort = learnerPort;
  }

  readonly resolve = (symbol: string): bigint => {
    const relative = /^(revision|compacted)([+-]\d+)?$/.exec(symbol);
    if (relative === null) return this.memberIds.get(symbol) ?? unknownMember;
    return BigInt((relative[1] === "revision" ? this.revision : this.compacted) + Number(relative[2] ?? 0));
  };

  /** A token is used until a member rejects it, so stale tokens are sent too. */
  async send(member: Member, step: Call, timeoutMs = defaultTimeoutMs): Promise<Outcome> {
    const method = methodOf(step.call);
    const token = await this.tokenOf(member, step.as, timeoutMs);
    const request = encode(method.request, this.#withLearnerPort(step.request), this.resolve);
    const compactionRevision = this.compactionRevisionOf(step);
    const responses: Message[] = [];
    const stream = member.connection.open(method.path, token, (bytes) =>
      responses.push(decode(method.response, bytes)),
    );
    stream.send(request);
    stream.end();
    const timer = setTimeout(() => stream.cancel(), timeoutMs);
    const status = await stream.status;
    clearTimeout(timer);
    stream.cancel();
    if (step.as !== undefined && staleToken.test(status.message)) this.#tokens.delete(step.as);
    if (status.code === 0) {
      this.revision = Math.max(this.revision, numberOf(messageOf(responses[0], "header"), "revision"));
      this.compacted = Math.max(this.compacted, compactionRevision);
      if (step.call === "Cluster/MemberAdd") {
        this.memberIds.set("learner", BigInt(textOf(messageOf(responses[0], "member"), "ID")));
      }
    }
    return { ...status, responses };
  }

  /** Sends a request of the test itself, with a new token of root if the old one is rejected. */
  async sendAsRoot(
    member: Member,
    call: string,
    request: Message = {},
    timeoutMs = defaultTimeoutMs,
  ): Promise<Outcome> {
    const step = { call, request, as: "root" };
    const outcome = await this.send(member, step, timeoutMs);
    return staleToken.test(outcome.message) ? this.send(member, step, timeoutMs) : outcome;
  }

  /** Like {@link sendAsRoot}, but returns the response. @throws if the request fails. */
  async request(member: Member, call: string, request: Message = {}, timeoutMs = defaultTimeoutMs): Promise<Message> {
    const { code, message, responses } = await this.sendAsRoot(member, call, request, timeoutMs);
    if (code !== 0) throw new Error(`${call} on ${member.label} failed: ${message}`);
    return responses[0];
  }

  /** Logs in if the user has no token. Undefined if that fails, as it does while authentication is disabled. */
  async tokenOf(member: Member, user: string | undefined, timeoutMs = defaultTimeoutMs): Promise<string | undefined> {
    if (user === undefined) return undefined;
    if (user === forger) return "forged.1";
    if (!this.#tokens.has(user)) {
      const login = { call: "Auth/Authenticate", request: { name: user, password } };
      const { code, responses } = await this.send(member, login, timeoutMs);
      if (code === 0) this.#tokens.set(user, textOf(responses[0], "token"));
    }
    return this.#tokens.get(user);
  }

  /** 0 for any other request. */
  compactionRevisionOf({ call, request }: Call): number {
    return call === "KV/Compact" ? this.#integer(textOf(request, "revision")) : 0;
  }

  forgetTokens(): void {
    this.#tokens.clear();
  }

  #integer(text: string): number {
    return Number(/^[a-z]/.test(text) ? this.resolve(text) : text);
  }

  #withLearnerPort(request: Message): Message {
    if (request["peerURLs"] === undefined) return request;
    return rewrite(request, (message) => ({
      ...message,
      peerURLs: valuesOf(message, "peerURLs").map((url) => (url as string).replace("PORT", String(this.#learnerPort))),
    }));
  }
}
