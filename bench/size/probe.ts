/** A client that alternates a small put and a linearizable get, to show how long other clients wait during an operation. */
import { setTimeout as sleep } from "node:timers/promises";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";

export interface ProbeResult {
  /** The longest time between two successful requests, without the probe's own pause. */
  readonly stallMs: number;
  readonly failures: number;
  /** Growth of the Raft term. */
  readonly elections: number;
}

const pauseMs = 20;
const key = Buffer.from("/probe");
const options = { timeoutMs: 600_000 };

/** Probes until `isDone` returns true and a request has succeeded since, or until the member seems to be gone. */
export async function probe(client: Client, isDone: () => boolean): Promise<ProbeResult> {
  const terms: bigint[] = [];
  let stallMs = 0;
  let failures = 0;
  let waitingSince = performance.now();
  for (let turn = 0, failuresLeft = 3; failuresLeft > 0; turn++) {
    const call =
      turn % 2 === 0 ? client.call(methods.put, { key }, options) : client.call(methods.range, { key }, options);
    const header = (await call.catch(() => undefined))?.header;
    stallMs = Math.max(stallMs, performance.now() - waitingSince);
    if (header === undefined) failures++;
    else if (header.raftTerm !== terms.at(-1)) terms.push(header.raftTerm);
    if (isDone()) failuresLeft = header === undefined ? failuresLeft - 1 : 0;
    await sleep(pauseMs);
    if (header !== undefined) waitingSince = performance.now();
  }
  return { stallMs, failures, elections: Number((terms.at(-1) ?? 0n) - (terms[0] ?? 0n)) };
}
