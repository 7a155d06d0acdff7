/**
 * The peer endpoints of `--quorate-auto-join`, a quorate extension. All bodies are JSON, and a rejection is plain text.
 *
 *     GET  /quorate/join          the state of a member, whether it waits or runs
 *     POST /quorate/join/claim    reserves an empty member for the cluster that the caller is about to bootstrap
 *     POST /quorate/join/admit    asks a voter to add the caller as a learner, in place of any member at its URL
 *     POST /quorate/join/report   exchanges reports between running members, to find a second cluster
 */
import { type Origin, parseOrigin } from "../backup/repository/origin.ts";
import { HttpDialer } from "../http1/client.ts";
import { fetchWhole } from "../http1/fetch.ts";
import type { Exchange } from "../http1/server-connection.ts";
import { messageOf } from "../base/errors.ts";
import { asObject, asString, asStrings } from "../membership/json.ts";
import { formatId, memberToJson, parseId, parseMember } from "../membership/member.ts";
import { parsePeerUrls } from "../membership/peer-urls.ts";
import type { PeerClientOptions } from "../peer/client.ts";
import { smallBodyBytesMax } from "../peer/limits.ts";
import { onlyMethod, readWholeBody, respondError } from "../peer/server.ts";
import { peerUrlOf } from "../peer/url-picker.ts";
import type { Admission } from "../server/contract/config.ts";
import { type BootstrapPlan, parsePlan } from "./bootstrap-plan.ts";
import { type ClusterReport, parseClusterReport } from "./cluster-report.ts";

export const paths = {
  status: "/quorate/join",
  claim: "/quorate/join/claim",
  admit: "/quorate/join/admit",
  report: "/quorate/join/report",
} as const;

/** The timeout of a request that needs no proposal. */
export const probeTimeoutMs = 3_000;
/** An admission takes a linearizable read, a probe and two proposals. */
const admitTimeoutMs = 30_000;
const requestBytesMax = 32 * 1024;

export interface WaitingStatus {
  /** `removed`: it has the data of a removed member. `starting`: it is restoring or opening its data. */
  readonly state: "empty" | "removed" | "starting";
  readonly name: string;
  /** Random for each process. */
  readonly processId: string;
  readonly initialCluster: string;
  /** Describes what it would bootstrap from. Undefined until it has found all members empty and read its repositories. */
  readonly source: string | undefined;
}

export interface MemberStatus {
  readonly state: "member";
  readonly memberId: bigint;
  readonly leaderId: bigint;
  /** Present on an initial member. */
  readonly plan: BootstrapPlan | undefined;
}

export type JoinStatus = WaitingStatus | MemberStatus;

export interface AdmitRequest {
  readonly processId: string;
  readonly peerUrls: readonly string[];
}

export interface JoinAdmission extends Admission {
  /** Where the cluster's data came from. The new member may be the first to reach the backup repository. */
  readonly origin?: Origin;
}

export class JoinClient {
  readonly #dialer: HttpDialer;

  constructor(options: PeerClientOptions) {
    this.#dialer = new HttpDialer(options);
  }

  close(): void {
    this.#dialer.close();
  }

  /** @returns undefined for upstream etcd, and for a member without the flag. */
  async status(url: string): Promise<JoinStatus | undefined> {
    const request = { method: "GET", base: peerUrlOf(url), path: paths.status, fields: [], isFrequent: true } as const;
    const limits = { timeoutMs: probeTimeoutMs, bodyBytesMax: smallBodyBytesMax };
    const { head, body } = await fetchWhole(this.#dialer, request, limits);
    return head.status === 404 ? undefined : parseStatus(fieldsOf(head.status, body));
  }

  async claim(url: string, token: string): Promise<void> {
    await this.#post(url, paths.claim, { token }, probeTimeoutMs);
  }

  async admit(url: string, request: AdmitRequest): Promise<JoinAdmission> {
    const { clusterId, memberId, members, origin } = await this.#post(url, paths.admit, request, admitTimeoutMs);
    return {
      clusterId: parseId(asString(clusterId)),
      memberId: parseId(asString(memberId)),
      members: asStrings(members).map((member) => parseMember(Buffer.from(member))),
      origin: parseOrigin(origin),
    };
  }

  async exchangeReports(url: string, own: ClusterReport): Promise<ClusterReport> {
    return parseClusterReport(await this.#post(url, paths.report, own, probeTimeoutMs));
  }

  async #post(url: string, path: string, message: object, timeoutMs: number): Promise<Fields> {
    const fields = [["Content-Type", "application/json"]] as const;
    const { head, body } = await fetchWhole(
      this.#dialer,
      { method: "POST", base: peerUrlOf(url), path, fields, body: encode(message) },
      { timeoutMs, bodyBytesMax: smallBodyBytesMax },
    );
    return fieldsOf(head.status, body);
  }
}

type Fields = Readonly<Record<string, unknown>>;

function fieldsOf(status: number, body: Uint8Array): Fields {
  const text = Buffer.from(body).toString("utf8");
  if (status !== 200) throw new Error(text.slice(0, 500).trim() || `HTTP status ${status}`);
  return asObject(JSON.parse(text));
}

function parseStatus(fields: Fields): JoinStatus {
  const { state, name, processId, initialCluster, source, memberId, leaderId, plan } = fields;
  if (state === "member") {
    return {
      state,
      memberId: parseId(asString(memberId)),
      leaderId: parseId(asString(leaderId)),
      plan: plan === undefined ? undefined : parsePlan(plan),
    };
  }
  if (state !== "empty" && state !== "removed" && state !== "starting") throw new SyntaxError("unknown member state");
  return {
    state,
    name: asString(name),
    processId: asString(processId),
    initialCluster: asString(initialCluster),
    source: asString(source) || undefined,
  };
}

/** @throws {SyntaxError} */
export function parseAdmitRequest({ processId, peerUrls }: Fields): AdmitRequest {
  const urls = parsePeerUrls(asStrings(peerUrls));
  if (urls === undefined) throw new SyntaxError("invalid peer URLs");
  return { processId: asString(processId), peerUrls: urls };
}

export function admissionToJson({ clusterId, memberId, members, origin }: JoinAdmission): object {
  return { clusterId, memberId, members: members.map(memberToJson), origin };
}

export function serveStatus(exchange: Exchange, status: JoinStatus): void {
  if (onlyMethod(exchange, "GET")) respondJson(exchange, status);
}

/** An error of `handle` becomes status 409 with its message, or 400 if the request is malformed. */
export function servePost(exchange: Exchange, handle: (fields: Fields) => object | Promise<object>): void {
  if (!onlyMethod(exchange, "POST")) return;
  // A browser cannot send this type to another origin without a preflight request.
  if (exchange.field("content-type") !== "application/json") return respondError(exchange, 415, "expected JSON");
  const respond = async (body: Uint8Array): Promise<void> => {
    try {
      respondJson(exchange, await handle(fieldsOf(200, body)));
    } catch (error) {
      respondError(exchange, error instanceof SyntaxError ? 400 : 409, messageOf(error));
    }
  };
  readWholeBody(exchange, requestBytesMax, (body, tooLarge) => {
    if (body !== undefined) void respond(body);
    else if (tooLarge) respondError(exchange, 413, "request body too large");
  });
}

function respondJson(exchange: Exchange, message: object): void {
  exchange.respond(200, [["Content-Type", "application/json"]], encode(message));
}

function encode(message: object): Buffer {
  return Buffer.from(
    JSON.stringify(message, (_, value: unknown) => (typeof value === "bigint" ? formatId(value) : value)),
  );
}
