/**
 * `/quorate/space` on the peer port, a quorate extension. GET reports the member's space usage; POST also makes it
 * return its free pages to the file system.
 */
import { asObject, asString } from "../membership/json.ts";
import { formatId } from "../membership/member.ts";
import type { HttpDialer } from "../http1/client.ts";
import { fetchWhole } from "../http1/fetch.ts";
import type { Exchange } from "../http1/server-connection.ts";
import { clusterIdMismatchText } from "./peer-headers.ts";
import { smallBodyBytesMax } from "./limits.ts";
import { respondError, type PeerServer } from "./server.ts";
import { peerUrlOf } from "./url-picker.ts";

const path = "/quorate/space";

/** `wanted`: there are free pages to reclaim, and nothing prevents it now. */
export type ReclaimState = "none" | "wanted" | "running";

export interface SpaceReport {
  /** Size of the database file in bytes. */
  readonly size: number;
  /** Size excluding free pages. */
  readonly inUse: number;
  /** Maximum file size allowed by the quota and the free space on the volume; undefined: no limit is known. */
  readonly limit: number | undefined;
  readonly reclaim: ReclaimState;
  /** The revision that was current one retention period ago; 0 if this member does not know it. */
  readonly oldRevision: number;
  /** That retention period; undefined if the member does not report it. */
  readonly retentionMs?: number | undefined;
}

export interface SpaceHandlerParts {
  readonly clusterId: bigint;
  readonly report: () => SpaceReport;
  /** Starts reclaiming. A no-op if there is nothing to reclaim or it is already in progress. */
  readonly reclaim: () => void;
}

export function registerSpaceHandler(server: PeerServer, { clusterId, report, reclaim }: SpaceHandlerParts): void {
  const fields = [["X-Etcd-Cluster-Id", formatId(clusterId)]] as const;
  const respond = (exchange: Exchange): void =>
    exchange.respond(200, [...fields, ["Content-Type", "application/json"]], Buffer.from(JSON.stringify(report())));
  server.route(path, (exchange) => {
    if (exchange.field("x-etcd-cluster-id") !== fields[0][1]) respondError(exchange, 412, clusterIdMismatchText);
    else if (exchange.method === "GET") respond(exchange);
    else if (exchange.method === "POST") {
      reclaim();
      respond(exchange);
    } else respondError(exchange, 405, "Method Not Allowed");
  });
}

export interface SpaceRequest {
  readonly url: string;
  readonly clusterId: bigint;
  /** GET reports; POST also starts reclaiming. */
  readonly method: "GET" | "POST";
  readonly timeoutMs: number;
}

/**
 * @returns undefined if the member lacks this endpoint, which means that it runs upstream etcd.
 * @throws NetworkError, HttpSyntaxError, or SyntaxError for a malformed response.
 */
export async function fetchSpaceReport(
  dialer: HttpDialer,
  spaceRequest: SpaceRequest,
): Promise<SpaceReport | undefined> {
  const { url, clusterId, method, timeoutMs } = spaceRequest;
  const fields = [["X-Etcd-Cluster-Id", formatId(clusterId)]] as const;
  const request = { method, base: peerUrlOf(url), path, fields };
  const { head, body } = await fetchWhole(dialer, request, { timeoutMs, bodyBytesMax: smallBodyBytesMax });
  if (head.status === 404) return undefined;
  if (head.status !== 200) throw new SyntaxError(`status ${head.status}`);
  return parseReport(Buffer.from(body).toString("utf8"));
}

function parseReport(text: string): SpaceReport {
  const fields = asObject(JSON.parse(text));
  const reclaim = asString(fields["reclaim"]);
  return {
    size: countOf(fields["size"]),
    inUse: countOf(fields["inUse"]),
    limit: fields["limit"] === undefined ? undefined : countOf(fields["limit"]),
    reclaim: reclaim === "wanted" || reclaim === "running" ? reclaim : "none",
    oldRevision: countOf(fields["oldRevision"]),
    retentionMs: typeof fields["retentionMs"] === "number" ? fields["retentionMs"] : undefined,
  };
}

function countOf(value: unknown): number {
  if (typeof value !== "number" || !Number.isSafeInteger(value) || value < 0) throw new SyntaxError("not a count");
  return value;
}
