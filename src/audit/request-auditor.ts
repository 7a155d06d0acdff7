/**
 * Records the requests of clients. A call is identified when its request arrives, and recorded when it settles.
 *
 * The handlers of Put, Range, DeleteRange and small transactions already keep their request in `call.request`, so these
 * need no copy. Any other request is reduced to a {@link Subject}.
 */
import type { BidiHandler, CallObserver, HandledCall, StreamCall, UnaryCall } from "../grpc/calls.ts";
import type { AuditedRegistry, RequestAudit, WatchAttempt } from "../server/contract/audit.ts";
import { currentIdentityOf, identityOf } from "../server/contract/client-identity.ts";
import type { Member } from "../server/contract/member.ts";
import { auditRefusalMessage } from "../wire/audit-refusal.ts";
import { Code, reasons } from "../wire/errors.ts";
import { decodeName } from "../wire/exact-names.ts";
import { ResponseHeader } from "../wire/gen/etcdserverpb/rpc.ts";
import { methodTypes } from "../wire/gen/schema.ts";
import { WireReader } from "../wire/hot/wire-reader.ts";
import { messageType } from "../wire/message-type.ts";
import { type AuditClient, AuditClients } from "./clients.ts";
import { isHealthRead } from "./health-reads.ts";
import { fieldsJson, type MessageFields, readFields } from "./message-fields.ts";
import { type AuditedMethod, auditedMethod } from "./methods.ts";
import { isDenial, type Outcome, outcomeOfChange } from "./outcome.ts";
import { type AuditQueue, Pool } from "./queue.ts";
import { quoted, type RecordBuffer } from "./record-buffer.ts";
import * as format from "./record-format.ts";
import type { AuditRule, KeyRange } from "./rules.ts";
import { isSelected, type Subject, subjectOf, txnSubject } from "./subject.ts";
import type { KeyDetails } from "./txn-keys.ts";

const malformedMessage = "etcdserver: the request is malformed, and cannot be recorded in the audit log";

/** A stream that only a denial makes worth recording. */
const noSubject: Subject = { auditClass: "status", keys: [], isTruncated: false, fields: undefined };
const headerTag = 0x0a;

interface Route extends AuditedMethod {
  /** What the handler keeps in `call.request`, if that is enough for a record. */
  readonly kept: "range" | "txn" | undefined;
  readonly successFragment: Uint8Array;
  /** The first field of the response is a ResponseHeader. */
  readonly hasHeader: boolean;
}

type AnyCall = UnaryCall | StreamCall;

/** What is kept of a call until it settles. */
class Observed implements CallObserver {
  subject: Subject | undefined;
  response: Uint8Array | undefined;

  constructor(subject?: Subject) {
    this.subject = subject;
  }

  onResponse(message: Uint8Array): void {
    this.response = message;
  }
}

export class RequestAuditor implements RequestAudit {
  readonly #member: Member;
  readonly #queue: AuditQueue;
  readonly #clients: AuditClients;
  readonly #isStrict: boolean;
  readonly #routes = new Map<string, Route>();
  /** The call whose handler is running, and its borrowed request. */
  #arriving: object | undefined;
  #arrivingBytes: Uint8Array | undefined;

  constructor(member: Member, queue: AuditQueue, rules: readonly AuditRule[], isStrict: boolean) {
    this.#member = member;
    this.#queue = queue;
    this.#clients = new AuditClients(rules, member.config.clientCertAuth);
    this.#isStrict = isStrict;
  }

  observe(server: AuditedRegistry): AuditedRegistry {
    return {
      unary: (path, handle) => server.unary(path, this.#observeRequest(this.#addRoute(path), handle)),
      serverStream: (path, handle) => server.serverStream(path, this.#observeRequest(this.#addRoute(path), handle)),
      bidi: (path, handle) => {
        this.#addRoute(path);
        server.bidi(path, this.#observeStream(handle));
      },
    };
  }

  /** For `GrpcServerOptions.onHandled`. */
  onHandled(call: HandledCall, code: number, message: string): void {
    if (call.observer === undefined) return;
    const client = this.#clients.of(call, identityOf(call, this.#member.auth));
    const route = this.#routes.get(call.method.path) as Route;
    if (code === Code.OK && route.kept === "range") this.#recordKeySuccess(call, route, client);
    else this.#recordEnd(call, route, client, code, message);
    call.observer = undefined;
  }

  refusalOfWatch(call: StreamCall, range: KeyRange): string | undefined {
    if (!this.#isStrict) return undefined;
    const client = this.#clientOf(call);
    if (this.#queue.accepts(client.share) || !client.selector.selects("watch", "Watch", range)) return undefined;
    this.#queue.refused++;
    return auditRefusalMessage;
  }

  watched(call: StreamCall, { key, rangeEnd, startRevision, error }: WatchAttempt): void {
    const client = this.#clientOf(call);
    const isDenied = error !== undefined && (isDenial(error) || this.#isUnknownCaller(client, error));
    const outcome = error === undefined ? "success" : isDenied ? "denied" : "failure";
    const keys = [{ operation: "watch", key, ...(rangeEnd === undefined ? {} : { rangeEnd }) } as const];
    const subject: Subject = { auditClass: "watch", keys, isTruncated: false, fields: undefined };
    if (!isSelected(client.selector, "Watch", subject, outcome === "denied")) return;
    const buffer = this.#begin(client, "Watch", subject, outcome);
    if (startRevision !== 0) buffer.text(`,"request":{"start_revision":${startRevision}}`);
    if (error === undefined) format.writeRevision(buffer, this.#member.store.currentRevision);
    else buffer.text(`,"error":${quoted(error)}`);
    this.#end(client, "Watch", subject, outcome, error);
  }

  #clientOf(call: AnyCall): AuditClient {
    return this.#clients.of(call, currentIdentityOf(call, this.#member.auth));
  }

  #addRoute(path: string): Route {
    const method = auditedMethod(path);
    const isRange = ["Put", "Range", "DeleteRange"].includes(method.name);
    const kept = isRange ? "range" : method.name === "Txn" ? "txn" : undefined;
    const first = path in methodTypes ? messageType(methodTypes[path][1]).byNumber.get(1) : undefined;
    const hasHeader = first?.kind === "message" && first.name === "header";
    const route: Route = { ...method, kept, hasHeader, successFragment: format.successFragment(method) };
    this.#routes.set(path, route);
    return route;
  }

  #observeRequest<Call extends AnyCall>(
    route: Route,
    handle: (call: Call, bytes: Uint8Array) => void,
  ): (call: Call, bytes: Uint8Array) => void {
    // These can last for hours, so their start is recorded too. A waiting Lock or Campaign has already written its key.
    const isLong = ["Snapshot", "Observe", "Lock", "Campaign"].includes(route.name);
    return (call, bytes) => {
      const client = this.#clientOf(call);
      const outer = this.#arriving;
      const outerBytes = this.#arrivingBytes;
      const observed = (call.observer = new Observed());
      this.#arriving = call;
      this.#arrivingBytes = bytes;
      const early = route.kept === undefined ? subjectOf(route, bytes) : undefined;
      // The generated decoders skip some malformed fields, so the record could differ from what is executed.
      if (early?.isTruncated === true) call.fail(Code.InvalidArgument, malformedMessage);
      else if (this.#mustRefuse(client, route, bytes)) this.#refuse(call);
      else handle(call, bytes);
      this.#arriving = outer;
      this.#arrivingBytes = outerBytes;
      const hasSettled = call.observer === undefined;
      if (hasSettled || (route.kept !== undefined && call.request !== undefined)) return;
      const subject = (observed.subject = early ?? subjectOf(route, bytes));
      if (!isLong || !isSelected(client.selector, route.name, subject, false)) return;
      const buffer = this.#begin(client, route.name, subject, "started");
      if (subject.fields !== undefined) buffer.text(fieldsJson("request", subject.fields));
      this.#end(client, route.name, subject, "started", undefined);
    };
  }

  #observeStream(handle: BidiHandler): BidiHandler {
    return (call) => {
      // The stream may outlive its token.
      identityOf(call, this.#member.auth);
      call.observer = new Observed(noSubject);
      handle(call);
    };
  }

  #mustRefuse(client: AuditClient, route: Route, bytes: Uint8Array): boolean {
    if (!this.#isStrict || this.#queue.accepts(client.share)) return false;
    // A health check with a password authenticates first. The token permits no recorded request during the failure.
    if (route.auditClass === "auth" && this.#queue.hasSpace(client.share)) return false;
    return this.#isPromised(client, route.name, subjectOf(route, bytes));
  }

  /** Whether strict mode either records or refuses the request. Status requests and health checks must work during an incident. */
  #isPromised({ selector }: AuditClient, method: string, subject: Subject): boolean {
    const { auditClass, keys, fields } = subject;
    if (auditClass === "status" || !isSelected(selector, method, subject, false)) return false;
    if (method !== "Range" || keys.length === 0) return true;
    return !isHealthRead({ revision: Number(fields?.get("revision") ?? 0), ...keys[0] }, this.#member);
  }

  #refuse(call: AnyCall): void {
    this.#queue.refused++;
    call.fail(Code.Unavailable, auditRefusalMessage);
  }

  /** The hot path. */
  #recordKeySuccess(call: HandledCall, route: Route, client: AuditClient): void {
    const range = call.request as KeyDetails;
    const { selector } = client;
    const isRead = range.prevKv === true && selector.selects("read", route.name, range);
    if (!isRead && !selector.selects(route.auditClass, route.name, range)) return;
    const buffer = this.#queue.begin();
    buffer.append(client.fragment);
    format.writeOnlyKey(buffer, route.successFragment, range);
    format.writeRevision(buffer, call.revision);
    writeCount(buffer, route, call);
    const isAdmitted = this.#isStrict && !(route.name === "Range" && isHealthRead(range, this.#member));
    this.#queue.end(Pool.routine, client.share, isAdmitted);
  }

  #recordEnd(call: HandledCall, route: Route, client: AuditClient, code: number, message: string): void {
    const { selector } = client;
    const observed = call.observer as Observed;
    const isDenied = code !== Code.OK && (isDenial(message) || this.#isUnknownCaller(client, message));
    if (!isDenied && observed.subject === noSubject) return;
    const isExcludedTxn =
      route.kept === "txn" && !selector.maySelect("write", "Txn") && !selector.maySelect("read", "Txn");
    if (isExcludedTxn && !isDenied) return;
    const subject = observed.subject ?? this.#subjectAtEnd(call, route);
    if (!isSelected(selector, route.name, subject, isDenied)) return;
    const outcome = isDenied
      ? "denied"
      : code === Code.OK
        ? "success"
        : this.#outcomeOfError(call, route, subject, message);
    const hasBranch = route.kept === "txn" && typeof call.response === "boolean";
    const taken = hasBranch ? (call.response ? "success" : "failure") : undefined;
    const buffer = this.#begin(client, route.name, subject, outcome, taken);
    if (subject.fields !== undefined) {
      if (outcome !== "success") this.#hideUnknownUser(route, subject.fields);
      buffer.text(fieldsJson("request", subject.fields));
    }
    const response = code === Code.OK ? observed.response : undefined;
    if (route.creates && response !== undefined) {
      buffer.text(fieldsJson("response", readFields(messageType(methodTypes[route.path][1]), response)));
    }
    format.writeRevision(buffer, response === undefined || !route.hasHeader ? call.revision : revisionOf(response));
    if (outcome === "success") writeCount(buffer, route, call);
    if (call.method.type === "server_stream") buffer.text(`,"sentBytes":${call.totalSentBytes}`);
    if (code !== Code.OK) buffer.text(format.errorJson(code, message));
    this.#end(client, route.name, subject, outcome, message);
  }

  /** A certificate whose name is no user gets the same error as a request about a missing user, and a deleted user that of an old token. */
  #isUnknownCaller({ user }: AuditClient, message: string): boolean {
    const isUnknown = message === reasons.userNotFound.message || message === reasons.authOldRevision.message;
    return isUnknown && user !== undefined && !this.#member.auth.hasUser(user);
  }

  #subjectAtEnd(call: HandledCall, route: Route): Subject {
    if (call === this.#arriving) return subjectOf(route, this.#arrivingBytes as Uint8Array);
    if (route.kept === "txn") return txnSubject(call.request as Uint8Array, false);
    const keys = [{ ...(call.request as KeyDetails), operation: route.operation ?? "range" }];
    return { auditClass: route.auditClass, keys, isTruncated: false, fields: undefined };
  }

  #outcomeOfError(call: HandledCall, route: Route, { auditClass }: Subject, message: string): Outcome {
    // The client may have received any part of what was sent.
    if (call.method.type !== "unary") return call.totalSentBytes > 0 ? "unknown" : "failure";
    if (auditClass === "read" || auditClass === "status") return "failure";
    // The entry was applied, and only its response failed.
    if (call.revision > 0) return "success";
    if (call.cancelled) return "unknown";
    // A handler that fails its call before it returns has proposed nothing.
    if (call === this.#arriving) return "failure";
    return outcomeOfChange(message, route.proposesOnce, call.wasProposed);
  }

  /** A name that belongs to no user may be a password, or `user:password`. */
  #hideUnknownUser({ name: method, userField = "" }: Route, fields: MessageFields): void {
    const name = fields.get(userField);
    if (!(name instanceof Uint8Array) || this.#member.auth.hasUser(decodeName(name))) return;
    if (method === "Authenticate" || name.includes(":".charCodeAt(0))) fields.set(userField, "null");
  }

  #begin(
    client: AuditClient,
    method: string,
    subject: Subject,
    outcome: Outcome,
    taken?: "success" | "failure",
  ): RecordBuffer {
    const buffer = this.#queue.begin();
    buffer.append(client.fragment);
    format.writeAction(buffer, method, subject.auditClass, outcome);
    format.writeKeys(buffer, subject, outcome, taken);
    return buffer;
  }

  #end(client: AuditClient, method: string, subject: Subject, outcome: Outcome, error: string | undefined): void {
    const isAdmitted = this.#isStrict && error !== auditRefusalMessage && this.#isPromised(client, method, subject);
    this.#queue.end(format.poolOf(subject.auditClass, outcome), client.share, isAdmitted);
  }
}

function writeCount(buffer: RecordBuffer, { counted }: Route, { response }: HandledCall): void {
  if (counted === undefined || typeof response !== "number") return;
  buffer.text(counted === "count" ? ',"count":' : ',"deleted":');
  buffer.integer(response);
}

/** The revision in the header, which is the first field of a response; 0 without one. */
function revisionOf(response: Uint8Array): number {
  const reader = new WireReader(response);
  return reader.hasMore && reader.tag() === headerTag ? Number(ResponseHeader.decode(reader.view()).revision) : 0;
}
