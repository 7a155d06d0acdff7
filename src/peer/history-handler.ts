/**
 * `GET /quorate/history?index=N` on the peer port, a quorate extension. It reports checksums of the last committed Raft
 * entries up to index N, by which a peer recognizes a different history without reading the database.
 */
import { asObject, asString } from "../membership/json.ts";
import { formatId, parseId } from "../membership/member.ts";
import { onlyMethod, respondError, type PeerServer } from "./server.ts";

export const historyPath = "/quorate/history";

export interface EntryChecksum {
  readonly index: number;
  readonly term: number;
  /** Undefined if the entry has no data that identifies a history, or only its term is still known. */
  readonly checksum?: number | undefined;
}

export interface HistoryReport {
  readonly entries: readonly EntryChecksum[];
  /** Members whose publication is in the Raft log but not applied yet, and therefore missing from `/members`. */
  readonly publishing: readonly bigint[];
}

export function registerHistoryHandler(server: PeerServer, report: (index: number) => HistoryReport): void {
  server.route(historyPath, (exchange) => {
    if (!onlyMethod(exchange, "GET")) return;
    const index = /^\?index=(\d{1,15})$/.exec(exchange.query)?.[1];
    if (index === undefined) return respondError(exchange, 400, "invalid index");
    const { entries, publishing } = report(Number(index));
    const body = JSON.stringify({ entries, publishing: publishing.map(formatId) });
    exchange.respond(200, [["Content-Type", "application/json"]], Buffer.from(body));
  });
}

/** @throws {SyntaxError} */
export function parseHistory(text: string): HistoryReport {
  const { entries, publishing } = asObject(JSON.parse(text));
  if (!Array.isArray(entries) || !Array.isArray(publishing)) throw new SyntaxError("not a history report");
  return {
    entries: entries.map((entry) => {
      const { index, term, checksum } = asObject(entry);
      return {
        index: countOf(index),
        term: countOf(term),
        checksum: checksum === undefined ? undefined : countOf(checksum),
      };
    }),
    publishing: publishing.map((id) => parseId(asString(id))),
  };
}

function countOf(value: unknown): number {
  if (typeof value !== "number" || !Number.isSafeInteger(value) || value < 0) throw new SyntaxError("not a count");
  return value;
}
