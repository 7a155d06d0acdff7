/** A member whose log is not read keeps serving, counts the lines that it drops, and stops on SIGTERM. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync } from "node:fs";
import { Socket } from "node:net";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { freePorts, program, removeFolder, temporaryFolder } from "../support/process.ts";

const kinds = ["a socket as stderr", "a pipe as stderr", "a named pipe in --log-outputs"] as const;

/** Each request is logged with its key. The log is read only while `reader` is not paused. */
async function start(kind: (typeof kinds)[number]) {
  const folder = temporaryFolder();
  const fifo = join(folder, "log");
  execFileSync("mkfifo", [fifo]);
  const pipeReader = new Socket({ fd: openSync(fifo, "r+"), writable: false });
  const pipe = openSync(fifo, "w");
  const [url, peerUrl] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const flags = [
    `--data-dir=${join(folder, "data")}`,
    `--listen-client-urls=${url}`,
    `--advertise-client-urls=${url}`,
    `--listen-peer-urls=${peerUrl}`,
    `--log-outputs=${kind === kinds[2] ? fifo : "stderr"}`,
    "--warning-unary-request-duration=1ns",
  ];
  const stderr = ["pipe" as const, pipe, "ignore" as const][kinds.indexOf(kind)];
  const child = spawn(program("etcd"), flags, { stdio: ["ignore", "ignore", stderr] });
  closeSync(pipe);
  onTestFinished(() => {
    child.kill("SIGKILL");
    pipeReader.destroy();
    removeFolder(folder);
  });
  let text = "";
  const reader = (child.stderr ?? pipeReader).on("data", (chunk: Buffer) => (text += chunk.toString()));
  await eventually("the member is ready", () => text.includes("ready to serve client requests"));
  return { child, url, reader, lines: () => text.split("\n").slice(0, -1) };
}

async function droppedLines(url: string): Promise<number> {
  const metrics = await (await fetch(`${url}/metrics`)).text();
  return Number(/^quorate_log_lines_dropped_total (.*)/m.exec(metrics)?.[1]);
}

async function overflowLog(url: string): Promise<void> {
  const before = await droppedLines(url);
  const body = JSON.stringify({ key: Buffer.alloc(200_000, "k").toString("base64") });
  while ((await droppedLines(url)) === before) {
    expect(await (await fetch(`${url}/v3/kv/put`, { method: "POST", body })).json()).toHaveProperty("header");
  }
}

test.each(kinds)("%s: dropped lines are reported when the reader resumes, and no line is torn", async (kind) => {
  const { url, reader, lines } = await start(kind);
  reader.pause();
  await overflowLog(url);
  reader.resume();
  await eventually("the loss is logged", () => lines().some((line) => line.includes("dropped log lines")));
  const report = { msg: "dropped log lines", count: await droppedLines(url) };
  expect(lines().map((line): unknown => JSON.parse(line))).toContainEqual(expect.objectContaining(report));
});

test("SIGTERM stops a member whose log is blocked", async () => {
  const { child, url, reader } = await start("a pipe as stderr");
  reader.pause();
  await overflowLog(url);
  child.kill("SIGTERM");
  expect(await once(child, "exit")).toEqual([0, null]);
});
