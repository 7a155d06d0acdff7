/**
 * `/quorate/space` on the peer port, which Go's etcd does not have: what a member knows of its space (GET), and the order to
 * give its free pages back to the file system now (POST).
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

/** `wanted`: there are free pages to give back, and nothing forbids it now. */
export type ReclaimState = "none" | "wanted" | "running";

export interface SpaceReport {
  /** Bytes of the database file. */
  readonly size: number;
  /** Bytes without free pages. */
  readonly inUse: number;
  /** What the file may become, by the quota and by the room on its volume; undefined: no limit is known. */
  readonly limit: number | undefined;
  readonly reclaim: ReclaimState;
  /** A revision that was the newest one the configured history ago; 0 when this member does not know one. */
  readonly oldRevision: number;
}

export interface SpaceHandlerParts {
  readonly clusterId: bigint;
  readonly report: () => SpaceReport;
  /** Begins it; a member that has nothing to give back, or is at it, does nothing. */
  readonly reclaim: () => void;
}

export function registerSpaceHandler(server: PeerServer, { clusterId, report, reclaim }: SpaceHandlerParts): void {
  const fields = [["X-Etcd-Cluster-Id", formatId(clusterId)]] as const;
  const answer = (exchange: Exchange): void =>
    exchange.respond(200, [...fields, ["Content-Type", "application/json"]], Buffer.from(JSON.stringify(report())));
  server.route(path, (exchange) => {
    if (exchange.field("x-etcd-cluster-id") !== fields[0][1]) respondError(exchange, 412, clusterIdMismatchText);
    else if (exchange.method === "GET") answer(exchange);
    else if (exchange.method === "POST") {
      reclaim();
      answer(exchange);
    } else respondError(exchange, 405, "Method Not Allowed");
  });
}

export interface SpaceQuestion {
  readonly url: string;
  readonly clusterId: bigint;
  /** GET asks, POST also gives the order. */
  readonly method: "GET" | "POST";
  readonly timeoutMs: number;
}

/**
 * @returns undefined when the member has no such page: it is Go's etcd.
 * @throws by rejection: NetworkError, HttpSyntaxError, SyntaxError for an answer that is none.
 */
export async function askForSpace(dialer: HttpDialer, question: SpaceQuestion): Promise<SpaceReport | undefined> {
  const { url, clusterId, method, timeoutMs } = question;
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
  };
}

function countOf(value: unknown): number {
  if (typeof value !== "number" || !Number.isSafeInteger(value) || value < 0) throw new SyntaxError("not a count");
  return value;
}
