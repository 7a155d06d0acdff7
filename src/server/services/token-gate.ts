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

/** Messages of one stream that wait for its token. */
const waitingMessagesMax = 100;

/** What services register their methods on. */
export type MethodRegistry = Pick<GrpcServer, "unary" | "serverStream" | "bidi">;

/** Makes the calls of unary and server-streaming methods wait for their token; others see to it with a {@link MessageGate}. */
export function tokenGate(server: GrpcServer, member: Member, callers: Callers): MethodRegistry {
  return {
    unary: (path, handle) => {
      const current = isCheckedBeforeProposal(path) ? withCurrentUsers(member, callers, path, handle) : handle;
      server.unary(path, waiting(member, callers, current));
    },
    serverStream: (path, handle) => server.serverStream(path, waitingStream(member, callers, handle)),
    bidi: (path, handle) => server.bidi(path, handle),
  };
}

function waiting(member: Member, callers: Callers, handle: UnaryHandler): UnaryHandler {
  return (call, request) => {
    const held = passPoint(member);
    const index = callers.awaitedIndex(call);
    if (index === 0 && held === undefined) return handle(call, request);
    const owned = copyBytes(request);
    whenFree(member, held, index, () => handle(call, owned));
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

function waitingStream(member: Member, callers: Callers, handle: ServerStreamHandler): ServerStreamHandler {
  return (call, request) => {
    const held = passPoint(member);
    const index = callers.awaitedIndex(call);
    if (index === 0 && held === undefined) return handle(call, request);
    whenFree(member, held, index, () => handle(call, request));
  };
}

/** The first thing that etcd asks of a call is whether the member belongs to the cluster. */
function passPoint({ platform }: Member): Promise<void> | undefined {
  return platform.failpoints?.afterIsMemberExist?.hold();
}

function whenFree(member: Member, held: Promise<void> | undefined, index: number, proceed: () => void): void {
  if (held === undefined) member.whenApplied(index, proceed);
  else void held.then(() => member.whenApplied(index, proceed));
}

/** Hands on the messages of a stream in their order, from the time its token is known. */
export class MessageGate {
  readonly #member: Member;
  readonly #callers: Callers;
  readonly #call: IdentifiedCall;
  #held: (() => void)[] | undefined;

  /** Make it when the call opens. */
  constructor(member: Member, callers: Callers, call: IdentifiedCall) {
    this.#member = member;
    this.#callers = callers;
    this.#call = call;
    const held = passPoint(member);
    if (held === undefined) return;
    this.#held = [];
    whenFree(member, held, callers.awaitedIndex(call), () => this.#release());
  }

  /** @param bytes - borrowed until the call returns. Of a flood only the first ones are kept: the token is none then. */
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
