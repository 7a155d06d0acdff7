/** Removes the clients with one user agent from a quorate member's request statistics. */
import { Load } from "../../server/statistics/load-table.ts";
import type { ClientIdentity, LoadResponse, LoadRow, Totals } from "../../wire/gen/quoratepb/statistics.ts";

/** A member sends no more. Only what the table by client, method and prefix lists can be removed from the other tables. */
export const loadRowsMax = 300;

export function withoutAgent(response: LoadResponse, userAgent: string): LoadResponse {
  const isOwn = ({ client }: { client?: ClientIdentity | undefined }): boolean => client?.userAgent === userAgent;
  const others = <Row extends Pick<LoadRow, "client">>(rows: readonly Row[]): Row[] =>
    rows.filter((row) => !isOwn(row));
  const reduced = (totals: Totals | undefined, parts: readonly LoadRow[]): Load => {
    const own = parts.filter(isOwn).flatMap((row) => row.totals ?? []);
    const rest = difference(totals, own);
    if (own.some(({ maxMs }) => maxMs >= rest.maxMs))
      rest.maxMs = Math.max(0, ...others(parts).map((row) => row.totals?.maxMs ?? 0));
    return rest;
  };
  const table = (rows: readonly LoadRow[], nameOf: (row: LoadRow) => string | undefined): LoadRow[] => {
    const parts = new Map<string | undefined, LoadRow[]>(rows.map((row) => [nameOf(row), []]));
    for (const part of response.requests) parts.get(nameOf(part))?.push(part);
    return rows
      .map((row) => ({ ...row, totals: reduced(row.totals, parts.get(nameOf(row))!) }))
      .filter(({ totals }) => !isEmpty(totals));
  };
  return {
    ...response,
    total: reduced(response.total, response.clients),
    clients: others(response.clients),
    methods: table(response.methods, ({ method }) => method),
    prefixes: table(response.prefixes, ({ prefix }) => prefix?.join()),
    requests: others(response.requests),
    watchers: others(response.watchers),
    slowRequests: others(response.slowRequests),
  };
}

/** No figure is negative. `maxMs` is that of `totals`. */
function difference(totals: Totals | undefined, parts: readonly Totals[]): Load {
  const rest = new Load();
  if (totals !== undefined) rest.add(totals);
  for (const figure of ["requests", "errors", "receivedBytes", "sentBytes", "timeMs"] as const)
    rest[figure] = Math.max(
      0,
      parts.reduce((left, part) => left - part[figure], rest[figure]),
    );
  return rest;
}

function isEmpty({ requests, errors, sentBytes }: Totals): boolean {
  return requests + errors + sentBytes < 1;
}
