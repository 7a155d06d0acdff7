/** Entry point of `etcd`: parses the command line, runs the member and handles its exit. */
import { existsSync } from "node:fs";
import { setVerify } from "../../base/assert.ts";
import { setPoisoning } from "../../base/buffer-pool.ts";
import { asError } from "../../base/errors.ts";
import { redactArguments } from "../../base/redact.ts";
import type { Failpoints } from "../../base/failpoints.ts";
import { DiscoveryError } from "../../discovery/discovery-error.ts";
import { DuplicateIdError, DuplicateNameError } from "../../discovery/v2-registry.ts";
import type { Logger } from "../../platform/logger.ts";
import {
  raiseEventLoopPriority,
  createNodePlatform,
  createStderrLogger,
  dropListedPath,
  failpointsOfProcess,
  showAsProgram,
} from "../../platform/node/index.ts";
import { cgroupMemoryLimit } from "../../platform/node/cgroup.ts";
import { syncThread } from "../../platform/node/sync-thread.ts";
import { enlargeThreadPool } from "../../platform/node/thread-pool.ts";
import { readUserText } from "../../platform/node/user-file.ts";
import { FileUrlError } from "../../embed/settings/config-value.ts";
import { ShadowedVariableError } from "../../embed/settings/environment.ts";
import { serveFailpoints } from "../../embed/listeners/failpoint-control.ts";
import { buildCommit } from "./build-commit.ts";
import { help, usage } from "./help.ts";
import { createLogger, UnknownLevelError } from "../../embed/logging/logging.ts";
import { parseLogRotation } from "../../embed/logging/log-rotation.ts";
import { exitOnSignalsAsPid1 } from "../shared/pid1.ts";
import { ignoreStraySignals } from "../shared/stray-signals.ts";
import { writeStandard } from "../shared/standard-streams.ts";
import { parseArguments, UsageError } from "../../embed/settings/parse.ts";
import { startupError, runtimeError } from "./fatal-errors.ts";
import { exitCodes, exitOnBugs, stopOnSignals } from "./process-exit.ts";
import { logProcessWarnings } from "./process-warnings.ts";
import { applyMemoryLimit, createStallMonitor, logMemoryBudget } from "../../embed/process-runtime.ts";
import { type RunningMember, runMember, type RunOptions } from "../../embed/run-member.ts";
import { serviceManager } from "./service-manager/notify.ts";
import { StartProgress } from "./service-manager/start-progress.ts";
import { totalFileBytes } from "../../platform/node/file-activity.ts";
import { resolveSettings, type Settings, StartSettingError } from "../../embed/settings/settings.ts";
import { versionText } from "../../embed/version.ts";

async function serve(args: readonly string[]): Promise<void> {
  enlargeThreadPool();
  setVerify(process.env["ETCD_VERIFY"]);
  setPoisoning(process.env["QUORATE_POISON_BUFFERS"] === "1");
  raiseEventLoopPriority();
  const manager = serviceManager();
  const settings = readSettings(args);
  const log = openLog(settings);
  exitOnBugs(log);
  logProcessWarnings(log);
  log.info("Running: ", { args: ["etcd", ...redactArguments(args)] });
  if (settings.file !== undefined) {
    log.info(
      "loaded server configuration, other configuration command line flags and environment variables will be ignored if provided",
      { path: settings.file },
    );
  }
  for (const warning of settings.warnings) log.warn(warning);
  loadBuiltins(settings);
  applyMemoryLimit(settings.memoryLimit, log);
  logMemoryBudget(settings.memoryLimit, log);
  syncThread.start(log);
  const failpoints = readFailpoints(log);
  const platform = createNodePlatform({
    log,
    coalescesTickers: true,
    ...(failpoints === undefined ? {} : { failpoints: failpoints.slots }),
  });
  const stalls = createStallMonitor(platform, settings.memoryLimit);
  const fail = (error: Error): void => {
    const { message, fields } = runtimeError(error);
    log.fatal(message, fields);
    process.exit(exitCodes.failed);
  };
  let running: RunningMember | undefined;
  const onRemoved = (): void => {
    const exit = (): void => {
      log.fatal("the member has been permanently removed from the cluster", {
        "data-dir": settings.values["data-dir"],
        advice: settings.values["quorate-auto-join"]
          ? "leave it stopped if it is no longer needed; if it is restarted, it rejoins as a new member after 10 minutes"
          : "remove its data directory, which can no longer be used; to rejoin, run `etcdctl member add` and start " +
            "the member with an empty directory and the settings that the command prints",
      });
      process.exit(exitCodes.failed);
    };
    // A member that is not ready has no pending requests, and its writes are durable, so it can exit immediately.
    if (running === undefined) exit();
    else void running.stop().then(exit);
  };
  // Installed before the start, since a supervisor may send a signal as soon as it sees the member ready. A member that
  // is still starting, or waiting for the data directory lock, has acknowledged nothing and can exit immediately.
  let isStopping = false;
  stopOnSignals(log, async () => {
    isStopping = true;
    manager.stopping();
    await running?.stop();
  });
  try {
    const { GOFAIL_HTTP: address = "" } = process.env;
    if (failpoints !== undefined && address !== "") await serveFailpoints(failpoints, address, platform);
    const progress = new StartProgress(totalFileBytes);
    manager.starting(() => progress.hasAdvanced());
    const options: RunOptions = {
      settings,
      platform,
      commit: buildCommit(),
      stalls,
      onWaiting: (observe) => manager.waiting(observe, log),
      onStarted: (member) => progress.follow(member),
      onFatal: fail,
      onRemoved,
    };
    const start = async (): Promise<void> => {
      running = await runMember({ ...options, onOutvoted: restartForRepair });
      manager.ready(log);
    };
    /** Restarts in-process, because not every member runs under a supervisor. */
    const restart = async (): Promise<void> => {
      try {
        await running?.stop();
        await start();
      } catch (error) {
        // A concurrent shutdown closes resources that the start needs, so its error is expected.
        if (!isStopping) exitOnStartError(error);
      }
    };
    const restartForRepair = (difference: Error): void => {
      if (isStopping) return;
      const message = "the data of this member differs from that of its peers: restarting to download their data";
      log.error(message, { error: difference });
      void restart();
    };
    await start();
  } catch (error) {
    exitOnStartError(error);
  }

  function exitOnStartError(error: unknown): void {
    reportFailedStart(log, settings, asError(error));
    process.exit(exitCodes.failed);
  }
}

/** The heap budget changes V8's flags, after which V8 rejects the code caches of Node.js's own modules. */
function loadBuiltins({ values }: Settings): void {
  const names = ["child_process", "dns", "fs/promises", "http", "perf_hooks", "tty", "vm", "worker_threads"];
  const urls = [...values["listen-client-urls"], ...values["listen-peer-urls"]];
  if (urls.some((url) => /^(?:https|unixs):/.test(url))) names.push("tls");
  for (const name of [...names, "crypto"]) process.getBuiltinModule(name);
}

function reportFailedStart(log: Logger, { values }: Settings, error: Error): void {
  if (!(error instanceof DiscoveryError)) {
    const { message, fields } = startupError(error);
    log.fatal(message, fields);
    return;
  }
  const { cause } = error;
  const token = { "discovery-token": values.discovery };
  if (cause instanceof DuplicateIdError) {
    log.warn("member has been registered with discovery service", { name: values.name, ...token, error: cause });
    log.warn("but could not find valid cluster configuration", { "data-dir": values["data-dir"] });
    log.warn("check data dir if previous bootstrap succeeded");
    log.warn("or use a new discovery token if previous bootstrap failed");
    return;
  }
  if (cause instanceof DuplicateNameError) {
    log.warn("member with duplicated name has already been registered", { ...token, error: cause });
    log.warn("cURL the discovery token URL for details");
  } else {
    log.warn("failed to bootstrap; discovery token was already used", {
      "discovery-token": values.discovery || values["discovery-token"],
      error,
    });
  }
  log.warn("do not reuse discovery token; generate a new one to bootstrap a cluster");
}

/** Returns the settings, or exits: after help or version (0), on a usage error (2), or on an invalid value (1). */
function readSettings(args: readonly string[]): Settings {
  const log = createStderrLogger("info").withCaller("embed/settings/settings.ts");
  try {
    const parsed = parseArguments(args);
    if (parsed.help) {
      writeStandard(2, usage);
      writeStandard(1, help());
      process.exit(exitCodes.stopped);
    }
    if (parsed.given.get("version") === true && parsed.rest.length === 0) {
      writeStandard(1, `${versionText("etcd")}\n`);
      process.exit(exitCodes.stopped);
    }
    for (const name of parsed.ignored) log.warn("flag is no longer supported - ignoring", { flag: name });
    return resolveSettings(parsed, {
      environment: process.env,
      log,
      readFile: readUserText,
      exists: existsSync,
      cgroupBytes: cgroupMemoryLimit(),
    });
  } catch (error) {
    process.exit(reportBadSettings(log, error));
  }
}

function readFailpoints(log: Logger): Failpoints | undefined {
  try {
    return failpointsOfProcess(process.env);
  } catch (error) {
    log.fatal("GOFAIL_FAILPOINTS cannot be read", { error: asError(error) });
    process.exit(exitCodes.failed);
  }
}

/** Prints the error to the same stream as upstream etcd. @returns the exit code. */
function reportBadSettings(log: Logger, error: unknown): number {
  if (error instanceof UsageError) {
    writeStandard(2, `${error.message}\n${usage}\n`);
    return exitCodes.usage;
  }
  if (error instanceof FileUrlError) {
    writeStandard(2, `${error.message}\n`);
    return exitCodes.failed;
  }
  if (error instanceof ShadowedVariableError) {
    log.fatal(error.message, { "environment-variable": error.variable });
    return exitCodes.failed;
  }
  if (error instanceof StartSettingError) {
    log.fatal("failed to start etcd", { error });
    return exitCodes.failed;
  }
  log.warn("failed to verify flags", { error: asError(error) });
  if (asError(error).message.startsWith("--advertise-client-urls is required")) {
    log.warn("advertise client URLs are not set", { error: asError(error) });
  }
  return exitCodes.failed;
}

function openLog({ values }: Settings): Logger {
  const early = createStderrLogger("info").withCaller("embed/settings/settings.ts");
  try {
    return createLogger(
      {
        level: values["log-level"],
        format: values["log-format"] === "console" ? "console" : "json",
        outputs: values["log-outputs"].length === 0 ? ["default"] : values["log-outputs"],
        rotation: values["enable-log-rotation"] ? parseLogRotation(values["log-rotation-config-json"]) : undefined,
      },
      createNodePlatform({ log: early }).clock,
    ).withCaller("cli/etcd/main.ts");
  } catch (error) {
    if (error instanceof UnknownLevelError) {
      writeStandard(2, `etcd: cannot set up the log: ${error.message}\n`);
      process.exit(exitCodes.panicked);
    }
    process.exit(reportBadSettings(early, error));
  }
}

/** `etcd gateway ...` and `etcd grpc-proxy ...` are separate programs. */
async function run(args: readonly string[]): Promise<void> {
  if (args[0] !== "gateway" && args[0] !== "grpc-proxy") {
    showAsProgram();
    ignoreStraySignals();
    exitOnSignalsAsPid1();
    return serve(args);
  }
  const [{ runProgram }, { program }] = await Promise.all([
    import("../shared/run-program.ts"),
    import("./proxies/program.ts"),
  ]);
  await runProgram(program, () => undefined);
}

export function main(): void {
  dropListedPath();
  void run(process.argv.slice(2));
}
