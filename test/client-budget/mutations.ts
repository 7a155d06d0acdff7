/** Rules of the client budget, each with an edit of the source that removes it, and a seed that then fails. */
import type { Case } from "./run.ts";

export interface Mutation extends Case {
  readonly rule: string;
  readonly file: string;
  readonly from: string;
  readonly to: string;
}

type Row = [rule: string, seed: number, from: string, to: string, setting?: Omit<Case, "seed">];

/** No member has this budget. A rule that names it has no known failing seed at a real one, so it may be unnecessary. */
const belowSmallest = { budgetMiB: 16 };

const rowsByFile: Record<string, Row[]> = {
  "client-budget/memory-queue.ts": [
    ["small responses pass", 19493, "flowBytes < smallBytesMax", "false"],
    ["guaranteed share", 38, "this.grantedBytes < guaranteedBytesOf(limitBytes)", "false"],
    ["grants in steps", 1334, "Math.min(limitBytes * levels.step, stepBytesMax)", "Infinity"],
    ["connection level", 428, "levels.shared", "levels.full"],
    ["full level", 38, "this.#memory.usedBytes() < limitBytes", "0 < limitBytes"],
    ["responses pass further requests", 1189, "levels.releasing", "levels.full"],
    ["silent connections wait", 75, "first.holder.isSilent === true", "false"],
    ["started streams share a turn", 8251, "this.#started ??=", "this.#started ="],
    ["round-robin", 621, "this.waiting.delete(flow);", ""],
  ],
  "client-budget/reservations.ts": [
    ["queue of medium requests", 207, "[mediumBytesMax, Infinity]", "[Infinity]"],
    ["queue of medium responses", 1203, "smallBytesMax, mediumBytesMax,", "smallBytesMax,"],
    ["queue of streams", 1047, "isUnary !== true", "false"],
    ["slow grants leave the step", 136, ": stallMs / 2", ": checkPeriodMs"],
    ["medium responses leave the step", 1103, "reservation.bytes > mediumBytesMax", "true"],
    ["one probe of a waiter per second", 4680, "probe?.(stallMs)", "probe?.()", { ...belowSmallest, hasOneHost: true }],
    ["shared request progress", 463345, "flow.progressBytes - progressSeen", "progressBytes"],
  ],
  "client-budget/proxy-deadlocks.ts": [
    ["deadlock recovery", 317, "this.#recovering.set(flow, holder)", "{}"],
    ["recovery across connections", 1154, ">= mostBytes", "< 0"],
    ["recovery only for the proxy's host", 424, "this.#hosts.has(hostOf(holder))", "true"],
    ["room during a recovery", 50084, "grantedBytes === 0", "false"],
    ["refusal", 94, "this.#withoutAdmissionMs < 2 * stallMs", "true"],
    ["no refusal while there is room", 94, "!hasRoom &&", ""],
    ["a completed request is progress", 3061, "this.#previous.delete(flow);", ""],
    ["a pause is no deadlock", 1087, "holder.isSilent !== true", "true"],
  ],
  "client-budget/client-budget.ts": [
    ["eviction of calls", 162, "this.#idleMs(stalled) >= callStallMs", "false"],
    ["longer timeout for calls", 38, "callStallMs = 10_000", "callStallMs = 0"],
    ["early eviction at the critical level", 3843, "return isCritical &&", "return false &&"],
    ["one window is not evicted early", 251974, "2 * smallBytesMax", "smallBytesMax", belowSmallest],
    ["recovery is not critical", 2000533, "this.#reservations.forcedBytes", "0"],
    ["forced grants are evicted first", 105617, "this.#reservations.isForced(holder)", "false", belowSmallest],
  ],
  "http2/request-windows.ts": [
    ["window while requests wait", 1022, "Math.min(waitingWindowBytes, this.#fullBytes)", "this.#bytes"],
    ["window by connections", 126, "2 ** Math.floor(Math.log2(bytes))", "65_536"],
  ],
  "server/services/range-stream.ts": [["reservation per message", 40, "if (message !== undefined)", "if (false)"]],
};

export const mutations: Mutation[] = Object.entries(rowsByFile).flatMap(([file, rows]) =>
  rows.map(([rule, seed, from, to, setting]) => ({ rule, file, from, to, seed, ...setting })),
);
