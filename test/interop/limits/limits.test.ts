/**
 * Runs a well-behaved client just above each limit and at ten times it, on quorate and on upstream etcd. Either the result is
 * upstream's, or it is the error that docs/reference/limits.md names. `QUORATE_SAMPLE=1` selects the quick rows.
 *
 * There is no row for these limits: client certificates; the time for a TLS handshake, the first byte, the preface or
 * HTTP/1.1 headers; the bytes of requests before the member is ready; unacknowledged pings; control frames beyond 16
 * per frame; stream errors; unread headers and acknowledgements; CONTINUATION frames; the proxy's own connections and
 * budget; eviction for database pages or a replaced file; committed entries that are not applied; forwarded
 * proposals; database size; responses of 2 GiB; keys left in a RangeStream; keys of a lease; the number of peer URLs;
 * a wait at the proxy without a deadline; and 1,000 levels of JSON messages.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { eventually } from "../../support/eventually.ts";
import { program, root } from "../../support/process.ts";
import { implementations, requireUpstreamEtcd, titleFor, upstreamEtcd } from "../upstream-etcd.ts";
import { authRows } from "./auth-rows.ts";
import { connectionRows } from "./connection-rows.ts";
import { gatewayRows } from "./gateway-rows.ts";
import { queueRows } from "./queue-rows.ts";
import { requestRows } from "./request-rows.ts";
import type { Row } from "./row.ts";
import { Target } from "./target.ts";

const rows = [...connectionRows, ...requestRows, ...queueRows, ...authRows, ...gatewayRows];
const cells = rows.flatMap((row) =>
  (row.factors ?? [1.1, 10])
    .filter((_, index) => process.env["QUORATE_SAMPLE"] !== "1" || (row.isQuick === true && index === 0))
    .map((factor) => [row.name, Math.ceil(row.limit * factor), row] as const),
);

/** @returns "ok", or the client's distinct errors. */
async function outcomesOf(etcd: string, row: Row, amount: number): Promise<string[]> {
  const target = new Target(etcd, row);
  onTestFinished(() => target.stop());
  await target.start();
  const outcome = await row.run(target, amount).then(() => "ok", String);
  // Upstream does not survive every row.
  if (target.isQuorate) await eventually("a new client is served", () => target.client().put("new", 1));
  await target.stop();
  return outcome.split("\n");
}

describe.skipIf(upstreamEtcd("3.7") === undefined).each(implementations())(titleFor("3.7", "%s's limits"), (server) => {
  test.for(cells)("%s: %i", { timeout: 900_000 }, async ([, amount, row], { annotate }) => {
    const isQuorate = server === "quorate";
    const outcomes = await outcomesOf(isQuorate ? program("etcd") : requireUpstreamEtcd("3.7").etcd, row, amount);
    await annotate(outcomes.join("; "), server);
    const allowed = isQuorate ? row.ownError : row.upstreamError;
    const unexpected = outcomes.filter(
      (text) => !(row.sharedError ?? /^ok$/).test(text) && (allowed === undefined || !text.match(allowed)),
    );
    expect(unexpected).toEqual([]);
    if (isQuorate && row.requiresOwnError === true) expect(outcomes.join("\n")).toMatch(new RegExp(row.ownError!));
  });
});

test.each(rows.filter(({ ownError }) => ownError !== undefined))(
  "the reference names the error of $name",
  ({ name, documentedAs = name, ownError = "" }) => {
    const lines = readFileSync(join(root, "docs/reference/limits.md"), "utf8").split("\n");
    const line = lines.find((text) => text.startsWith(`| ${documentedAs} |`));
    for (const error of ownError.split("|")) expect(line).toContain(error);
  },
);
