/** Restarts members that exit, and reports the exits and errors that no injected fault explains. */
import { CrashedError, type SeededRandom } from "../../src/platform/virtual/index.ts";
import { UsedIdError } from "../../src/server/contract/start-error.ts";
import type { Ending, Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { FailedRead } from "./disk-reads.ts";
import { describeError, isInjectedDiskError, isExpectedJoinError } from "./expected-errors.ts";
import type { Operator } from "./operator.ts";
import type { RunState } from "./run-state.ts";
import { checkDrive } from "./storage-checks.ts";

const stackLinesMax = 10;

export interface SupervisorParts {
  readonly world: World;
  readonly state: RunState;
  readonly operator: Operator;
  readonly random: SeededRandom;
}

export class Supervisor {
  readonly #parts: SupervisorParts;

  constructor(parts: SupervisorParts) {
    this.#parts = parts;
  }

  /** Handles an error raised outside any simulated event loop iteration, such as an unhandled rejection. */
  handleUncaught(error: unknown): void {
    if (error instanceof CrashedError) return;
    if (error instanceof FailedRead) return error.exit();
    this.#report("an unhandled error", stackOf(error));
  }

  /** Handles a process that exited on its own. */
  handleExit(machine: Machine, ending: Ending): void {
    const { world, state, operator, random } = this.#parts;
    const { name } = machine;
    const reason = "error" in ending ? describeError(ending.error) : "";
    state.eventLog.push(`[${world.nowMs.toFixed(1)}] ${name} ended (${ending.kind}) ${reason}`);
    world.note(`${name} ${ending.kind}`);
    const isInCluster = operator.machines.includes(machine);
    if (ending.kind === "removed") operator.noteRemoved(machine);
    if (ending.kind === "bug" && !(ending.error instanceof FailedRead)) {
      this.#report(`${name} crashed with an unexpected error`, stackOf(ending.error));
    } else if (operator.emptied.has(machine) && isRefusal(ending)) {
      // It may refuse to start, or stop as soon as a peer recognizes its ID.
    } else if (ending.kind === "fatal" && !isInjectedDiskError(ending.error)) {
      this.#report(`${name} exited with a fatal error, although its disk works`, stackOf(ending.error));
    } else if (ending.kind === "refused" && !isInjectedDiskError(ending.error)) {
      if (operator.isCorrupt(machine)) return operator.replaceLost(machine);
      if (isInCluster && !isExpectedJoinError(ending.error) && !lacksPeerVersion(machine, reason)) {
        this.#report(`${name} refuses to start on its own data directory`, [reason, ...checkDrive(machine.drive)]);
      }
    } else if (ending.kind === "removed" && isInCluster && !operator.isBusy) {
      this.#report(`${name} exited as removed, but was not removed`, []);
    }
    if (!isInCluster || state.isOver) return;
    world.scheduler.after(500 + random.below(2_000), () => {
      if (operator.machines.includes(machine) && !state.isOver) void machine.boot();
    });
  }

  #report(message: string, details: readonly string[]): void {
    this.#parts.state.report({ checker: "process", message, details });
  }
}

function isRefusal(ending: Ending): boolean {
  return ending.kind === "refused" || (ending.kind === "fatal" && ending.error instanceof UsedIdError);
}

function stackOf(error: unknown): string[] {
  return error instanceof Error ? (error.stack ?? error.message).split("\n").slice(0, stackLinesMax) : [String(error)];
}

/** As in etcd, a joining member counts as incompatible if no peer reports its version. */
function lacksPeerVersion({ log }: Machine, reason: string): boolean {
  // That request is concurrent with the one for the version, so either may fail last.
  const last = log.lines().findLast((line) => !line.includes("failed to get downgrade enabled status"));
  const hasFailed = last?.includes("failed to get version") === true;
  return hasFailed && reason.includes("incompatible with current running cluster");
}
