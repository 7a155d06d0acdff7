/**
 * `/quorate/backup` on the peer port, a quorate extension. GET tells a standby how far the uploader has come, which
 * saves it a listing of the repository. POST makes the uploader take a base. A member without the endpoint runs upstream
 * etcd, an earlier release, or no backup; a standby then lists the repository. GET `/quorate/backup/origin` returns
 * where the cluster's data came from.
 */
import { join } from "node:path";
import { messageOf } from "../../base/errors.ts";
import { HttpDialer } from "../../http1/client.ts";
import { fetchWhole, type HttpResponse } from "../../http1/fetch.ts";
import type { Exchange } from "../../http1/server-connection.ts";
import { formatId } from "../../membership/member.ts";
import { smallBodyBytesMax } from "../../peer/limits.ts";
import { clusterIdMismatchText } from "../../peer/peer-headers.ts";
import { onlyMethod, type PeerServer, respondError } from "../../peer/server.ts";
import { peerUrlOf } from "../../peer/url-picker.ts";
import { peerClientOptions } from "../../server/cluster/peer-client.ts";
import type { TakenBase } from "../../server/contract/backup-counters.ts";
import type { Member } from "../../server/contract/member.ts";
import { parseSegmentKey } from "../repository/keys.ts";
import { isKnown, type Origin, parseOrigin, readOrigin } from "../repository/origin.ts";
import type { BackupReport, PeerReport, Peers } from "./peers.ts";

const paths = { report: "/quorate/backup", origin: "/quorate/backup/origin" } as const;
/** A frozen uploader delays the takeover by this much. */
const reportTimeoutMs = 700;

export interface BackupEndpoint {
  readonly report: () => BackupReport | undefined;
  readonly takeBase: () => Promise<TakenBase>;
}

export class BackupPeers implements Peers {
  readonly #member: Member;
  readonly #dialer: HttpDialer;
  #origin: Origin = {};

  constructor(member: Member) {
    const { platform, config } = member;
    this.#member = member;
    this.#dialer = new HttpDialer(peerClientOptions(config, platform));
  }

  serve(server: PeerServer, { report, takeBase }: BackupEndpoint): void {
    server.route(paths.report, (exchange) => {
      if (!this.#requireOwnCluster(exchange)) return;
      if (exchange.method === "GET") respondJson(exchange, report());
      else if (exchange.method !== "POST") respondError(exchange, 405, "Method Not Allowed");
      else if (report()?.isUploader !== true) respondError(exchange, 409, "this member is not the uploader");
      else respondWith(exchange, takeBase());
    });
    server.route(paths.origin, (exchange) => {
      if (this.#requireOwnCluster(exchange) && onlyMethod(exchange, "GET")) respondWith(exchange, this.#knownOrigin());
    });
  }

  /** A member that an operator or a repair has added has no record of the origin, and asks its peers. */
  async origin(): Promise<Origin> {
    if (isKnown(await this.#knownOrigin())) return this.#origin;
    const responses = await Promise.all(
      this.#peerIds.map((id) => this.#request(id, "GET", reportTimeoutMs, paths.origin)),
    );
    this.#origin = responses.map(originIn).find(isKnown) ?? this.#origin;
    return this.#origin;
  }

  /** @param id - in hex. */
  async reportOf(id: string): Promise<PeerReport> {
    const response = await this.#request(id, "GET", reportTimeoutMs);
    if (response?.head.status === 404) return "absent";
    return (response?.head.status === 200 && parseReport(response.body)) || "silent";
  }

  /** The reports of all other members, by their IDs in hex. */
  async poll(): Promise<Map<string, PeerReport>> {
    return new Map(await Promise.all(this.#peerIds.map(async (id) => [id, await this.reportOf(id)] as const)));
  }

  /** @throws {Error} */
  async takeBase(uploaderId: string): Promise<TakenBase> {
    const response = await this.#request(uploaderId, "POST", undefined);
    if (response === undefined) throw new Error(`the connection to the uploader ${uploaderId} was lost`);
    const text = Buffer.from(response.body).toString("utf8");
    if (response.head.status !== 200) throw new Error(`member ${uploaderId}: ${text.trim()}`);
    return JSON.parse(text) as TakenBase;
  }

  close(): void {
    this.#dialer.close();
  }

  get #peerIds(): string[] {
    const { membership, memberId } = this.#member;
    return membership.members().flatMap(({ id }) => (id === memberId ? [] : formatId(id)));
  }

  async #knownOrigin(): Promise<Origin> {
    const { platform, config } = this.#member;
    const recorded = await readOrigin(platform.disk, join(config.dataDir, "member"));
    if (isKnown(recorded)) this.#origin = recorded;
    return this.#origin;
  }

  #requireOwnCluster(exchange: Exchange): boolean {
    if (exchange.field("x-etcd-cluster-id") === formatId(this.#member.clusterId)) return true;
    respondError(exchange, 412, clusterIdMismatchText);
    return false;
  }

  async #request(
    id: string,
    method: "GET" | "POST",
    timeoutMs: number | undefined,
    path: string = paths.report,
  ): Promise<HttpResponse | undefined> {
    const { membership, clusterId } = this.#member;
    const fields = [["X-Etcd-Cluster-Id", formatId(clusterId)]] as const;
    for (const url of membership.members().find((each) => formatId(each.id) === id)?.peerUrls ?? []) {
      try {
        const request = { method, base: peerUrlOf(url), path, fields, isFrequent: method === "GET" };
        return await fetchWhole(this.#dialer, request, { timeoutMs, bodyBytesMax: smallBodyBytesMax });
      } catch {
        // The peer transport logs unreachable members.
      }
    }
    return undefined;
  }
}

function respondJson(exchange: Exchange, value: unknown): void {
  exchange.respond(200, [["Content-Type", "application/json"]], Buffer.from(JSON.stringify(value ?? null)));
}

function respondWith(exchange: Exchange, result: Promise<unknown>): void {
  result.then(
    (value) => respondJson(exchange, value),
    (error: unknown) => respondError(exchange, 500, messageOf(error)),
  );
}

function originIn(response: HttpResponse | undefined): Origin {
  try {
    return response?.head.status === 200 ? parseOrigin(JSON.parse(Buffer.from(response.body).toString("utf8"))) : {};
  } catch {
    return {};
  }
}

function parseReport(body: Uint8Array): BackupReport | undefined {
  try {
    const { timeline, head, isUploader, version } = JSON.parse(Buffer.from(body).toString("utf8")) as BackupReport;
    const segment = parseSegmentKey(timeline, head.key, head.size);
    return segment && { timeline, head: segment, isUploader, version };
  } catch {
    return undefined;
  }
}
