/**
 * A lagging member must not reject a client whose credentials it has not applied yet. Two kinds of request therefore wait
 * for a ReadIndex: one whose simple token names a later entry, and a change that this member would deny for its caller's roles.
 */
import type { Steps } from "../../base/steps.ts";
import type { StreamCall } from "../../grpc/calls.ts";
import type { GrpcServer } from "../../grpc/server.ts";
import { JobQueue } from "../../platform/job-queue.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { isCheckedBeforeProposal, permissionFor } from "./method-permissions.ts";
import type { ServiceContext } from "./service-context.ts";
import type { ClientCall, Parked } from "./waiting-requests.ts";

/** Work units for dispatching a request, besides its bytes. */
const requestUnits = 4;

/** The interface on which services register their methods. */
export type MethodRegistry = Pick<GrpcServer, "unary" | "serverStream" | "bidi">;

type MessageHandler = (bytes: Uint8Array) => void;

/** Gates unary and server-streaming calls. Bidirectional streams use a {@link MessageGate} instead. */
export function tokenGate(server: MethodRegistry, context: ServiceContext): MethodRegistry {
  const resumed = new JobQueue(slicerOf(context.member.platform.clock), "request admission");
  const gate = <Call extends ClientCall>(path: string, handle: (call: Call, bytes: Uint8Array) => void) => {
    const checksRoles = isCheckedBeforeProposal(path);
    return (call: Call, bytes: Uint8Array): void => {
      const held = holdAtFailpoint(context);
      const mayBeStale = hasLaterToken(context, call) || (checksRoles && wouldDeny(context, call));
      if (!mayBeStale && held === undefined) return handle(call, bytes);
      context.attempt(call, () => {
        const parked = context.waiting.park(call, bytes);
        const resume = (): void => resumed.add(deliver(context, parked, (request) => handle(call, request)));
        const proceed = (): void => (mayBeStale ? catchUp(context, call, parked, resume) : resume());
        if (held === undefined) proceed();
        else void held.then(proceed);
      });
    };
  };
  return {
    unary: (path, handle) => server.unary(path, gate(path, handle)),
    serverStream: (path, handle) => server.serverStream(path, gate(path, handle)),
    bidi: (path, handle) => server.bidi(path, handle),
  };
}

/** Delivers the messages of a stream in order, once its token can be validated. */
export class MessageGate {
  readonly #context: ServiceContext;
  readonly #call: StreamCall;
  readonly #held: Promise<void> | undefined;
  #parked: Parked | undefined;
  /** One wait decides whether the token exists. */
  #hasWaited = false;
  #onDelivered: (() => void) | undefined;

  /** Construct it when the call opens. */
  constructor(context: ServiceContext, call: StreamCall) {
    this.#context = context;
    this.#call = call;
    this.#held = holdAtFailpoint(context);
  }

  /** @param bytes - borrowed. @param handle - does the same for every message. */
  pass(bytes: Uint8Array, handle: MessageHandler): void {
    const context = this.#context;
    const call = this.#call;
    const parked = this.#parked;
    if (parked !== undefined) return context.attempt(call, () => parked.add(bytes));
    if (this.#hasWaited || (this.#held === undefined && !hasLaterToken(context, call))) return handle(bytes);
    context.attempt(call, () => this.#wait(context.waiting.park(call, bytes), handle));
  }

  /** Runs the action when the messages so far have been delivered. For the half-close, so at most once. */
  after(action: () => void): void {
    if (this.#parked === undefined) action();
    else this.#onDelivered = action;
  }

  #wait(parked: Parked, handle: MessageHandler): void {
    const context = this.#context;
    const call = this.#call;
    this.#parked = parked;
    this.#hasWaited = true;
    const resume = (): void => context.attemptInSlices(call, "request admission", this.#open(parked, handle));
    const proceed = (): void => (hasLaterToken(context, call) ? catchUp(context, call, parked, resume) : resume());
    if (this.#held === undefined) proceed();
    else void this.#held.then(proceed);
  }

  *#open(parked: Parked, handle: MessageHandler): Steps<void> {
    yield* deliver(this.#context, parked, handle);
    this.#parked = undefined;
    this.#onDelivered?.();
  }
}

/** A call that requires a leader does not wait for one, and is rejected by its handler. */
function hasLaterToken({ callers, member }: ServiceContext, call: ClientCall): boolean {
  return callers.awaitedIndex(call) > 0 && (member.raft.leaderId !== 0n || call.metadata("hasleader") !== "true");
}

/** Without a leader nothing can be proposed, and the method's own error is more useful than a timeout. */
function wouldDeny({ callers, member }: ServiceContext, call: ClientCall): boolean {
  if (!member.auth.isEnabled || member.raft.leaderId === 0n) return false;
  return permissionFor(call.path) === "caller" ? !callers.hasCredentials(call) : !callers.isAdmin(call);
}

/** Evaluates the failpoint that follows etcd's first check of every call: whether the member belongs to the cluster. */
function holdAtFailpoint({ member }: ServiceContext): Promise<void> | undefined {
  return member.platform.failpoints?.afterIsMemberExist?.hold();
}

function catchUp(context: ServiceContext, call: ClientCall, parked: Parked, resume: () => void): void {
  context.member.readIndex((error) => {
    if (error === undefined) return resume();
    parked.release();
    context.fail(call, error);
  }, call);
}

function* deliver({ meter }: ServiceContext, parked: Parked, handle: MessageHandler): Steps<void> {
  for (let bytes = parked.take(); bytes !== undefined; bytes = parked.take()) {
    handle(bytes);
    meter.charge(requestUnits);
    if (meter.spendBytes(bytes.length)) yield;
  }
}
