import { expect, test } from "vitest";
import type { LoadReport, LoadRow } from "../../../tools/diagnosis/types.ts";
import { textWidth, truncateMiddle, wrap } from "../text-width.ts";
import { screenLines } from "./screen.ts";
import { reportText, views } from "./text.ts";

const totals = { requests: 7e6, errors: 7e4, receivedBytes: 7e9, sentBytes: 7e10, timeMs: 7e6, maxMs: 12_345 };
const client = { user: "kube-apiserver-etcd-client", address: "2001:db8:1234:5678::1", userAgent: "grpc-go/1.83.2" };
const prefixes = ["/registry/apiextensions.k8s.io/customresourcedefinitions/", `/${"設定🚀".repeat(30)}/`, "/a/"];
const rows = prefixes.map((text): LoadRow => ({
  ...totals,
  client,
  method: "Range (revision probe)",
  prefix: { text, base64: "" },
}));
const member = "control-plane-1.eu-west.example.com";
const phases = { queueMs: 1, fsyncMs: 20, replicationMs: 900, applyMs: 300, sendMs: 4 };
const lag = { streams: 1, watchers: 1000, slowWatchers: 10, lagRevisions: 123_456, lagSeconds: 90, bufferedBytes: 7e6 };
const report: LoadReport = {
  at: 0,
  seconds: 60,
  members: [{ name: member, statistics: "available" }],
  total: totals,
  clients: rows,
  methods: rows,
  prefixes: rows,
  requests: rows,
  watchers: rows.map(({ prefix }) => ({ member, client, prefix, ...lag })),
  slowRequests: rows.map(({ prefix }) => {
    return {
      at: 0,
      member,
      client,
      method: "Txn",
      prefix,
      code: "OK",
      totalMs: 1225,
      phases,
      receivedBytes: 1,
      sentBytes: 1,
    };
  }),
  limitations: [`No response from ${member}: ${"connection refused; ".repeat(6)}check --endpoints.`],
};

test.each([
  ["abc", 3],
  ["設定", 4],
  ["🚀𠀋", 4],
  ["e\u0301", 1],
  ["❤\ufe0f", 2],
])("%s is %i columns wide", (text, width) => {
  expect(textWidth(text)).toBe(width);
});

test("wide characters are not split", () => {
  expect(truncateMiddle("設定設定設定", 8)).toBe("設~設定");
  expect(wrap("a 設定🚀 b", 5)).toEqual(["a", "設定", "🚀 b"]);
});

test.each([30, 40, 60, 79, 80, 100, 132])("a report fits %i columns and has whole names", (width) => {
  const text = reportText(report, { views, order: "time" }, width);
  expect(text.split("\n").filter((line) => textWidth(line) > width)).toEqual([]);
  for (const name of [...prefixes, member, client.user]) expect(text.replace(/\s/g, "")).toContain(name);
  if (width >= 80) expect(text).toMatch(/REQ\/S +ERR\/S +IN\/S +OUT\/S +TIME +MEAN +MAX[^]*REPLICATION +APPLY +SEND/);
});

test.each([10, 40, 60, 80, 132])("the screen fits %i columns", (columns) => {
  for (const shown of [views, ...views.map((view) => [view])]) {
    const lines = screenLines(report, { views: shown, order: "bytes" }, "q:quit", { columns, rows: 24 });
    expect(lines.length).toBeLessThanOrEqual(24);
    expect(lines.filter((line) => textWidth(line) > columns)).toEqual([]);
    // No line is cut at its end, where the figures are.
    if (columns >= 60) expect(lines.filter((line) => line.endsWith("~"))).toEqual([]);
  }
});

test("a narrow screen keeps the order's column and the client's address, and names a slow request's longest phase", () => {
  const screen = (view: "requests" | "slow"): string =>
    screenLines(report, { views: [view], order: "errors" }, "", { columns: 80, rows: 24 }).join("\n");
  expect(screen("requests")).toMatch(/ERR\/S.*\nkube.*5678::1 /);
  expect(screen("slow")).toMatch(/MOSTLY\n.*1\.2 s +replication\n/);
});
