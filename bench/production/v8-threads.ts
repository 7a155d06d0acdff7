/** Records when V8's background threads run: the optimizing compiler and concurrent garbage collection. Linux only. */
import { readdirSync, readFileSync } from "node:fs";
import type { Activity } from "./tail.ts";

const sampleMs = 10;
const busyMsMin = 2;
/** The other threads inherit the member's process title. */
const threadName = /^(node$|.*V8Worker)/;

/** @returns a function that stops the sampling and returns its records. */
export function sampleV8Threads(pids: readonly number[]): () => Activity[] {
  const threads = pids
    .flatMap((pid) => readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}`))
    .filter((thread) => threadName.test(readFileSync(`${thread}/comm`, "latin1").trim()));
  const sample = (): { atMs: number; cpuMs: number } => ({
    atMs: performance.timeOrigin + performance.now(),
    cpuMs: threads.reduce((sum, thread) => sum + parseInt(readFileSync(`${thread}/schedstat`, "latin1"), 10) / 1e6, 0),
  });
  const activities: Activity[] = [];
  let last = sample();
  const timer = setInterval(() => {
    const next = sample();
    if (next.cpuMs - last.cpuMs >= busyMsMin) activities.push(["V8 background threads", last.atMs, next.atMs]);
    last = next;
  }, sampleMs).unref();
  return () => {
    clearInterval(timer);
    return activities;
  };
}
