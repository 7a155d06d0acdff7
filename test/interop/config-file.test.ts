/**
 * Configuration files, read by upstream etcd and by quorate. Upstream logs all its settings at startup. A file that it
 * accepts must mean the same to quorate, and it must reject the spellings that the table marks as rejected.
 */
import { spawn } from "node:child_process";
import { mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { parseDuration } from "../../src/base/duration.ts";
import { parseConfigFile } from "../../src/embed/settings/config-file.ts";
import { formatUrlsMap, parseUrlsMap } from "../../src/membership/peer-urls.ts";
import { rejected, spellings } from "../support/config-spellings.ts";
import { removeFolder, temporaryFolder } from "../support/process.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

/** Ephemeral ports: these members are killed as soon as they have logged their settings. */
const addresses =
  "listen-client-urls: http://127.0.0.1:0\nlisten-peer-urls: http://127.0.0.1:0\nadvertise-client-urls: http://127.0.0.1:0\n";

type UpstreamSettings = Readonly<Record<string, unknown>>;

/** Members that run concurrently; each spends most of its time waiting. */
const concurrency = 3;

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "configuration files"), () => {
  let folder: string;
  beforeAll(() => {
    folder = temporaryFolder();
  });
  afterAll(() => removeFolder(folder));

  /** @returns the settings that upstream logs, or undefined if it rejects the file. */
  async function upstreamSettings(text: string): Promise<UpstreamSettings | undefined> {
    const home = mkdtempSync(join(folder, "go-"));
    const file = join(home, "etcd.yml");
    writeFileSync(file, text);
    const child = spawn(requireUpstreamEtcd("3.6").etcd, ["--config-file", file], { cwd: home, env: {} });
    let output = "";
    let settings: UpstreamSettings | undefined;
    child.stderr.setEncoding("utf8").on("data", (chunk: string) => {
      output += chunk;
      const line = output.split("\n").find((each) => each.includes("starting an etcd server") && each.endsWith("}"));
      if (line === undefined || settings !== undefined) return;
      settings = JSON.parse(line) as UpstreamSettings;
      child.kill("SIGKILL");
    });
    await new Promise((resolve) => {
      child.on("close", resolve);
    });
    return settings;
  }

  /** Upstream's 64-bit integers exceed the range of `number`; quorate clamps them to the largest safe integer. */
  const clampNumber = (value: unknown): unknown => Math.min(Number(value), Number.MAX_SAFE_INTEGER);
  const durationOf = (value: unknown): unknown => {
    const text = String(value);
    // The maximum Go duration, which Go's parser accepts and `parseDuration` does not.
    return text.startsWith("2562047h") ? 9_223_372_036_854.775 : parseDuration(text);
  };
  const columns = {
    text: ["initial-cluster-token", "initial-cluster-token", (value: unknown) => value],
    bool: ["pre-vote", "pre-vote", (value: unknown) => value],
    count: ["max-wals", "max-wals", clampNumber],
    duration: ["downgrade-check-time", "downgrade-check-interval", durationOf],
  } as const;

  test.each(Object.keys(columns) as (keyof typeof columns)[])("every YAML spelling of a %s setting", async (column) => {
    const [key, field, convert] = columns[column];
    const differences: string[] = [];
    const remaining = [...spellings];
    const work = async (): Promise<void> => {
      for (let next = remaining.pop(); next !== undefined; next = remaining.pop()) {
        const upstream = await upstreamSettings(`${addresses}${key}:${next.written}\n`);
        const expected = next[column];
        const isRejected = expected === rejected || typeof expected === "object";
        const same = upstream === undefined ? isRejected : !isRejected && isNear(convert(upstream[field]), expected);
        if (!same) differences.push(`${key}:${next.written}: upstream has ${JSON.stringify(upstream?.[field])}`);
      }
    };
    await Promise.all(Array.from({ length: concurrency }, work));
    expect(differences).toEqual([]);
  });

  /** Nanoseconds as fractional milliseconds are subject to rounding errors. */
  function isNear(one: unknown, other: unknown): boolean {
    if (typeof one !== "number" || typeof other !== "number") return one === other;
    return Math.abs(one - other) <= Math.abs(other) * 1e-12;
  }

  const peerSettings = "name: a\ninitial-advertise-peer-urls: http://127.0.0.1:1\n";
  const acceptedFiles = [
    "max-wals: 6\nmax-wals: 7\n",
    "max-wals: 6\nmax-wals:\n",
    "max-wals: 6\nMax-Wals: 7\n",
    "MAX-WALS: 7\nmax-wals: 6\n",
    "x: &x\n  max-wals: 8\nmax-wals: 7\n<<: *x\n",
    "x: &x\n  max-wals: 8\n<<: *x\nmax-wals: 7\n",
    "x: &x {max-wals: 8}\ny: &y {max-wals: 9, name: q}\n<<: [*x, *y]\n",
    "max-wals: 8\n...\nmax-wals: 9\n",
    "max-wals : 8\n",
    "? max-wals\n: 8\n",
    "unknown: [1, {a: b}]\nmax-wals: 8\n",
    `${peerSettings}initial-cluster: a=http://127.0.0.1:1, b=http://127.0.0.1:2\n`,
    `${peerSettings}initial-cluster: >\n  a=http://127.0.0.1:1,\n  b=http://127.0.0.1:2\n`,
    `${peerSettings}initial-cluster: "a=http://127.0.0.1:1,\nb=http://127.0.0.1:2"\n`,
    "log-outputs: [stderr,\nstderr]\nmax-wals: 8\n",
    "cors: http://a.example:1,http://b.example:2\nhost-whitelist: b,a,b\n",
    "client-transport-security:\npeer-transport-security: {}\n",
    "max-wals: 8\r\nname: x\r\n",
    "name: x\u0085max-wals: 8\n",
    'name: "a\\\n  b"\n',
    'name: "x"# comment\n',
    "name: x\n \t# comment\n",
    "v2-deprecation: x\n",
  ];
  const settings = ["name", "max-wals", "cors", "host-whitelist", "initial-cluster"] as const;

  test.each(acceptedFiles)("%j has the same meaning as in upstream etcd", async (text) => {
    const upstream = await upstreamSettings(addresses + text);
    const { given } = parseConfigFile((addresses + text).replaceAll("\r\n", "\n"), "etcd.yml");
    expect(upstream).toBeDefined();
    for (const name of settings) {
      if (!given.has(name)) continue;
      const value = given.get(name);
      const quorate = name === "initial-cluster" ? formatUrlsMap(parseUrlsMap(value as string)) : value;
      expect(quorate).toEqual(upstream?.[name]);
    }
  });
});
