/**
 * A worker thread that requests `/livez` from every member every 10 ms. It has its own event loop, so the load generator does not
 * delay it. It posts a message when it is ready, and the longest delay in milliseconds after it receives one.
 */
import { get } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { parentPort, workerData } from "node:worker_threads";

const intervalMs = 10;
const timeoutMs = 30_000;
const ports = workerData as readonly number[];
const finished = new AbortController();

/** @returns whether the member responded. */
function request(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const options = { host: "127.0.0.1", port, path: "/livez", signal: AbortSignal.timeout(timeoutMs) };
    get(options, (response) => response.resume().on("close", () => resolve(true))).on("error", () => resolve(false));
  });
}

/** A member that is still starting is measured from its first response on. */
async function longestDelay(port: number, isInitiallyUp: boolean): Promise<number> {
  let isUp = isInitiallyUp;
  let longest = 0;
  while (!finished.signal.aborted) {
    const started = performance.now();
    const responded = await request(port);
    if (isUp) longest = Math.max(longest, performance.now() - started);
    isUp ||= responded;
    await sleep(intervalMs);
  }
  return longest;
}

const up = await Promise.all(ports.map(request));
parentPort?.once("message", () => finished.abort());
parentPort?.postMessage("ready");
const delays = await Promise.all(ports.map((port, index) => longestDelay(port, up[index])));
parentPort?.postMessage(Math.max(...delays));
