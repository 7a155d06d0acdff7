/**
 * `GET /quorate/history?index=N` on the peer port, a quorate extension. It reports checksums of the last committed Raft
 * entries up to index N, the newest committed entry and the known data directories, by which a peer recognizes a different
 * history without reading the database.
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

export interface IdentityReport {
  /** Directory IDs by member ID, including the reporting member's if it has one. */
  readonly directories: ReadonlyMap<bigint, bigint>;
  /** A digest of the state at the first start, without the keys. Undefined if unknown. */
  readonly initialState: string | undefined;
}

export interface HistoryReport extends IdentityReport {
  readonly entries: readonly EntryChecksum[];
  /** Members whose publication is in the Raft log but not applied yet, and therefore missing from `/members`. */
  readonly publishing: readonly bigint[];
}

export function registerHistoryHandler(server: PeerServer, report: (index: number) => HistoryReport): void {
  server.route(historyPath, (exchange) => {
    if (!onlyMethod(exchange, "GET")) return;
    const index = /^\?index=(\d{1,15})$/.exec(exchange.query)?.[1];
    if (index === undefined) return respondError(exchange, 400, "invalid index");
    const { entries, publishing, directories, initialState } = report(Number(index));
    const body = JSON.stringify({
      entries,
      publishing: publishing.map(formatId),
      directories: Object.fromEntries([...directories].map(([member, id]) => [formatId(member), formatId(id)])),
      initialState,
    });
    exchange.respond(200, [["Content-Type", "application/json"]], Buffer.from(body));
  });
}

/** @throws {SyntaxError} */
export function parseHistory(text: string): HistoryReport {
  const { entries, publishing, directories = {}, initialState } = asObject(JSON.parse(text));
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
    directories: new Map(
      Object.entries(asObject(directories)).map(([member, id]) => [parseId(member), parseId(asString(id))]),
    ),
    initialState: initialState === undefined ? undefined : asString(initialState),
  };
}

function countOf(value: unknown): number {
  if (typeof value !== "number" || !Number.isSafeInteger(value) || value < 0) throw new SyntaxError("not a count");
  return value;
}
