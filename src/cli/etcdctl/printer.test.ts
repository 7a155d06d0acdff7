import { expect, test } from "vitest";
import { RangeResponse, TxnResponse, WatchResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { Terminal } from "../shared/terminal.ts";
import type { ResponseKind, Responses } from "./responses.ts";
import { createPrinter, type OutputFormat, Printer } from "./printer.ts";
import { PrinterOutput } from "./printers/output.ts";

const header = { clusterId: 11n, memberId: 2n ** 64n - 1n, revision: 7n, raftTerm: 2n };
const pair = {
  key: Buffer.from("k\n"),
  createRevision: 5n,
  modRevision: 7n,
  version: 2n,
  value: Uint8Array.of(0x76, 0xff),
  lease: 0x1bdfa201f9206deen,
};
const range = { header, kvs: [pair], more: true, count: 3n };

function printed<Kind extends ResponseKind>(
  format: string,
  kind: Kind,
  result: Responses[Kind],
  hex = false,
  storageVersion = "",
): string {
  const parts: Uint8Array[] = [];
  const sink = { write: (part: string | Uint8Array) => parts.push(Buffer.from(part as string)) };
  const terminal: Terminal = {
    output: sink,
    error: sink,
    control: sink,
    readInput: () => new Uint8Array(0),
    lines: () => {
      throw new Error("no input here");
    },
    environment: {},
    flush: () => undefined,
  };
  const printer = createPrinter(terminal, { format, hex });
  printer.matchVersion(storageVersion);
  printer.print(kind, result);
  return Buffer.concat(parts).toString("latin1");
}

test.each(["simple", "fields", "json", "protobuf"])("%s output of a long list is written in small chunks", (format) => {
  const kvs = Array.from({ length: 500 }, () => ({ ...pair, value: Buffer.alloc(2000, "v") }));
  const sizes: number[] = [];
  const sink = { write: (part: string | Uint8Array) => sizes.push(part.length) };
  const printer = new Printer(format as OutputFormat, new PrinterOutput(sink, sink, false));
  printer.print("get", { response: { ...range, kvs } });
  printer.print("delete", { response: { header, deleted: 500n, prevKvs: kvs } });
  expect(sizes.reduce((sum, size) => sum + size)).toBeGreaterThan(2_000_000);
  expect(Math.max(...sizes)).toBeLessThan(32_000);
});

test("the simple format prints a range as key and value lines, raw or in hexadecimal", () => {
  expect(printed("simple", "get", { response: range })).toBe("k\n\nv\xff\n");
  expect(printed("simple", "get", { response: range }, true)).toBe("\\x6b\\x0a\n\\x76\\xff\n");
});

test("the JSON format uses upstream's field names", () => {
  expect(printed("json", "get", { response: range })).toBe(
    '{"header":{"cluster_id":11,"member_id":18446744073709551615,"revision":7,"raft_term":2},' +
      '"kvs":[{"key":"awo=","create_revision":5,"mod_revision":7,"version":2,"value":"dv8=","lease":2008502088188849646}],' +
      '"more":true,"count":3}\n',
  );
});

test("the fields format quotes bytes, and prints IDs in hexadecimal with --hex", () => {
  expect(printed("fields", "get", { response: range }, true).split("\n")).toEqual([
    '"ClusterID" : b',
    '"MemberID" : ffffffffffffffff',
    '"Revision" : 7',
    '"RaftTerm" : 2',
    '"Key" : "k\\n"',
    '"CreateRevision" : 5',
    '"ModRevision" : 7',
    '"Version" : 2',
    '"Value" : "v\\xff"',
    '"Lease" : 1bdfa201f9206dee',
    '"More" : true',
    '"Count" : 3',
    "",
  ]);
});

test("responses from a 3.7 cluster are printed in the 3.7 style", () => {
  const response = { ...WatchResponse.create(), canceled: true, cancelReason: "etcdserver: permission denied" };
  const ending = '"CompactRevision":0,"Canceled":true,"Created":false';
  expect(printed("json", "watch", { response })).toContain(`${ending}}`);
  const inNewStyle = printed("json", "watch", { response }, false, "3.7.0");
  expect(inNewStyle).toContain(`${ending},"CancelReason":"etcdserver: permission denied"}`);
  const health = { response: [{ endpoint: "a", healthy: true, took: "1ms", error: "" }] };
  expect(printed("table", "endpointHealth", health, false, "3.6.0")).toMatch(/^\+-/);
  expect(printed("table", "endpointHealth", health, false, "3.7.0")).toMatch(/^\u00e2/);
});

test("the protobuf format prints the encoded response", () => {
  const bytes = Buffer.from(printed("protobuf", "get", { response: range }), "latin1");
  expect(RangeResponse.decode(bytes).kvs[0]?.modRevision).toBe(7n);
});

test("JSON wraps a transaction's operations in Go's oneof field", () => {
  const response = {
    ...TxnResponse.create(),
    succeeded: true,
    responses: [{ responsePut: { header: undefined, prevKv: undefined } }],
  };
  expect(printed("json", "txn", { response })).toBe(
    '{"succeeded":true,"responses":[{"Response":{"response_put":{}}}]}\n',
  );
  expect(printed("simple", "txn", { response })).toBe("SUCCESS\n\nOK\n");
});

test("an unsupported format is rejected with exit code 4", () => {
  expect(() => printed("table", "get", { response: range })).toThrow(
    expect.objectContaining({ message: "table not supported as output format", exitCode: 4 }),
  );
  expect(() => printed("JSON", "get", { response: range })).toThrow("unsupported output format");
});
