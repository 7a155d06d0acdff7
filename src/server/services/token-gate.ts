/**
 * A simple token reaches other members slightly after the member that issued it. A request with such a token waits
 * until this member has applied the entry that the token names. Otherwise a client that has just authenticated would be
 * rejected by any lagging member.
 *
 * For the same reason, a request that changes replicated state is denied for its caller's roles only after a ReadIndex.
 */
import { assert } from "../../base/assert.ts";
import { copyBytes } from "../../base/bytes.ts";
import type { ServerStreamHandler, UnaryHandler } from "../../grpc/calls.ts";
import type { GrpcServer } from "../../grpc/server.ts";
import type { Member } from "../contract/member.ts";
import type { Callers, IdentifiedCall } from "./callers.ts";
import { isCheckedBeforeProposal, permissionFor } from "./method-permissions.ts";

/** Maximum number of messages that one stream queues while it waits for its token. */
const waitingMessagesMax = 100;

/** The interface on which services register their methods. */
export type MethodRegistry = Pick<GrpcServer, "unary" | "serverStream" | "bidi">;

/** Makes unary and server-streaming calls wait for their token. Bidirectional streams use a {@link MessageGate} instead. */
export function tokenGate(server: MethodRegistry, member: Member, callers: Callers): MethodRegistry {
  return {
    unary: (path, handle) => {
      const current = isCheckedBeforeProposal(path) ? withCurrentUsers(member, callers, path, handle) : handle;
      server.unary(path, gateUnary(member, callers, current));
    },
    serverStream: (path, handle) => server.serverStream(path, gateServerStream(member, callers, handle)),
    bidi: (path, handle) => server.bidi(path, handle),
  };
}

function gateUnary(member: Member, callers: Callers, handle: UnaryHandler): UnaryHandler {
  return (call, request) => {
    const held = holdAtFailpoint(member);
    const index = callers.awaitedIndex(call);
    if (index === 0 && held === undefined) return handle(call, request);
    const owned = copyBytes(request);
    whenReleased(member, held, index, () => handle(call, owned));
  };
}

function withCurrentUsers(member: Member, callers: Callers, path: string, handle: UnaryHandler): UnaryHandler {
  const acceptsAnyUser = permissionFor(path) === "caller";
  return (call, request) => {
    // Without a leader nothing can be proposed, and the method's own error is more useful than a timeout.
    if (!member.auth.isEnabled || member.raft.leaderId === 0n) return handle(call, request);
    if (acceptsAnyUser ? callers.hasCredentials(call) : callers.isAdmin(call)) return handle(call, request);
    const owned = copyBytes(request);
    member.readIndex(
      (error) => (error === undefined ? handle(call, owned) : call.fail(error.code, error.message)),
      call,
    );
  };
}

function gateServerStream(member: Member, callers: Callers, handle: ServerStreamHandler): ServerStreamHandler {
  return (call, request) => {
    const held = holdAtFailpoint(member);
    const index = callers.awaitedIndex(call);
    if (index === 0 && held === undefined) return handle(call, request);
    whenReleased(member, held, index, () => handle(call, request));
  };
}

/** Evaluates the failpoint that follows etcd's first check of every call: whether the member belongs to the cluster. */
function holdAtFailpoint({ platform }: Member): Promise<void> | undefined {
  return platform.failpoints?.afterIsMemberExist?.hold();
}

function whenReleased(member: Member, held: Promise<void> | undefined, index: number, proceed: () => void): void {
  if (held === undefined) member.whenApplied(index, proceed);
  else void held.then(() => member.whenApplied(index, proceed));
}

/** Queues the messages of a stream until its token can be validated, then delivers them in order. */
export class MessageGate {
  readonly #member: Member;
  readonly #callers: Callers;
  readonly #call: IdentifiedCall;
  #held: (() => void)[] | undefined;

  /** Construct it when the call opens. */
  constructor(member: Member, callers: Callers, call: IdentifiedCall) {
    this.#member = member;
    this.#callers = callers;
    this.#call = call;
    const held = holdAtFailpoint(member);
    if (held === undefined) return;
    this.#held = [];
    whenReleased(member, held, callers.awaitedIndex(call), () => this.#release());
  }

  /**
   * @param bytes - borrowed until the call returns. Messages beyond the queue limit are dropped: a token that takes so
   * long is probably invalid.
   */
  pass(bytes: Uint8Array, handle: (bytes: Uint8Array) => void): void {
    if (this.#isOpen()) return handle(bytes);
    const owned = copyBytes(bytes);
    this.#hold(() => handle(owned));
  }

  /** Runs an action after everything that was queued before it. */
  after(action: () => void): void {
    if (this.#held === undefined) action();
    else this.#hold(action);
  }

  #isOpen(): boolean {
    if (this.#held !== undefined) return false;
    const index = this.#callers.awaitedIndex(this.#call);
    if (index === 0) return true;
    this.#held = [];
    this.#member.whenApplied(index, () => this.#release());
    return this.#held === undefined;
  }

  #hold(action: () => void): void {
    assert(this.#held !== undefined, "nothing is held while the gate is open");
    if (this.#held.length >= waitingMessagesMax) return;
    this.#held.push(action);
  }

  #release(): void {
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const action of held) action();
  }
}
