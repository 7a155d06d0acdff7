/** Startup code shared by both proxies: logging, platform, memory limit and error output. */
import { redactArguments } from "../../../base/redact.ts";
import type { Platform } from "../../../platform/platform.ts";
import { createNodePlatform, createStderrLogger } from "../../../platform/node/index.ts";
import type { Terminal } from "../../shared/terminal.ts";
import { CommandFailure, ExitCode } from "../../shared/failure.ts";
import { createLogger } from "../../../embed/logging/logging.ts";
import { applyMemoryLimit, createStallMonitor } from "../../../embed/process-runtime.ts";
import { chooseMemoryLimit, type MemoryLimit } from "../../../embed/settings/memory-limit.ts";
import { cgroupMemoryLimit } from "../../../platform/node/cgroup.ts";
import { exitOnBugs } from "../process-exit.ts";
import { logProcessWarnings } from "../process-warnings.ts";

/** @param caller - the file that logs. */
export function proxyPlatform(level: "info" | "debug", caller: string): Platform {
  const early = createStderrLogger("info").withCaller(caller);
  const { clock } = createNodePlatform({ log: early });
  const log = createLogger({ level, format: "json", outputs: ["default"] }, clock).withCaller(caller);
  exitOnBugs(log);
  logProcessWarnings(log);
  const memoryLimit = proxyMemoryLimit();
  applyMemoryLimit(memoryLimit, log);
  const platform = createNodePlatform({ log, coalescesTickers: true });
  const stalls = createStallMonitor(platform, memoryLimit);
  platform.clock.nextIteration(() => stalls.start());
  return platform;
}

export function proxyMemoryLimit(): MemoryLimit {
  return chooseMemoryLimit("", process.env["GOMEMLIMIT"], cgroupMemoryLimit());
}

/** The command line for the log, with secrets redacted. */
export function commandLine(args: readonly string[]): string[] {
  return ["etcd", ...redactArguments(args)];
}

/** Prints `text` to stderr without a prefix and returns a failure with exit code 1. */
export function failOnStderr(terminal: Terminal, text: string): CommandFailure {
  terminal.error.write(`${text}\n`);
  return new CommandFailure(ExitCode.Error, undefined);
}
