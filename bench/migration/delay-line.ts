/**
 * Delays and drops IPv4 packets, for kernels without `netem`. Standard input is a non-blocking TUN device, to which
 * each packet is written back when it is due. The rules arrive over IPC.
 */
import { readSync, writeSync } from "node:fs";

/** Hosts are identified by the third byte of their address. */
export interface Rules {
  /** The one-way delay by host. A packet gets the larger delay of its two hosts. */
  readonly delaysMs: readonly number[];
  readonly cuts: readonly Cut[];
}

export interface Cut {
  readonly from: number;
  readonly to: number;
  /** `data` lets TCP's acknowledgements pass. Without them, the opposite direction would stall too. */
  readonly drops: "all" | "data";
}

const device = 0;
const tcp = 6;
const readsPerTickMax = 256;
const buffer = Buffer.alloc(65_536);
/** One queue per delay, so that each is ordered by time. TCP's windows bound their length. */
const queues = new Map<number, { dueMs: number; packet: Buffer }[]>();
let rules: Rules = { delaysMs: [], cuts: [] };

function readPacket(): Buffer | undefined {
  try {
    return Buffer.from(buffer.subarray(0, readSync(device, buffer)));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EAGAIN") return undefined;
    throw error;
  }
}

function hasData(packet: Buffer): boolean {
  const ipHeaderBytes = (packet[0] & 15) * 4;
  return packet[9] !== tcp || packet.length > ipHeaderBytes + (packet[ipHeaderBytes + 12] >> 4) * 4;
}

function enqueue(packet: Buffer): void {
  if (packet[0] >> 4 !== 4) return;
  const [from, to] = [packet[14], packet[18]];
  const cut = rules.cuts.find((each) => each.from === from && each.to === to);
  if (cut !== undefined && (cut.drops === "all" || hasData(packet))) return;
  const delayMs = Math.max(rules.delaysMs[from], rules.delaysMs[to]);
  const queue = queues.get(delayMs) ?? [];
  queues.set(delayMs, queue);
  queue.push({ dueMs: performance.now() + delayMs, packet });
}

function tick(): void {
  for (let reads = 0; reads < readsPerTickMax; reads++) {
    const packet = readPacket();
    if (packet === undefined) break;
    enqueue(packet);
  }
  const nowMs = performance.now();
  for (const queue of queues.values()) {
    while (queue.length > 0 && queue[0].dueMs <= nowMs) writeSync(device, queue.shift()!.packet);
  }
}

// Most ticks end with EAGAIN, whose stack trace would dominate the CPU time.
Error.stackTraceLimit = 0;
setInterval(tick, 1);
process.on("message", (message) => {
  rules = message as Rules;
  process.send?.("applied");
});
