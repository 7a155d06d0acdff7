/** Checks everything that the follower needs, and then runs it until SIGINT or SIGTERM. */
import { ChildMemory } from "../../../../backup/child-memory.ts";
import { checkMember } from "../../../../backup/follow/check-member.ts";
import { Follower } from "../../../../backup/follow/follower.ts";
import { MemberEndpoint } from "../../../../backup/follow/member-endpoint.ts";
import { ownerOfWal } from "../../../../backup/follow/member-wal.ts";
import { prepareHost } from "../../../../backup/prepare-backups.ts";
import { timelinesFolder } from "../../../../backup/repository/keys.ts";
import type { RepositoryLocation } from "../../../../backup/store/location.ts";
import { isPermanent, StoreError } from "../../../../backup/store/object-store.ts";
import { openStore } from "../../../../backup/store/open-store.ts";
import { terminalText } from "../../../../base/terminal-text.ts";
import type { DirectoryLock } from "../../../../platform/disk.ts";
import { cgroupMemoryLimit } from "../../../../platform/node/cgroup.ts";
import { paceDisk } from "../../../../platform/node/disk-pacing.ts";
import { createNodePlatform, createStderrLogger } from "../../../../platform/node/index.ts";
import type { Platform } from "../../../../platform/platform.ts";
import { openContext, request } from "../../../etcdctl/connect.ts";
import { untilSignal } from "../../../etcdctl/until-signal.ts";
import type { Invocation } from "../../../shared/command.ts";
import { badArguments, ExitCode } from "../../../shared/failure.ts";
import { watchLiveness } from "./liveness.ts";
import { followSettings } from "./settings.ts";
import { serveStatus } from "./status-server.ts";

export async function runFollower(invocation: Invocation): Promise<void> {
  const { args, flags } = invocation;
  if (args.length > 0) throw badArguments("backup follow takes no arguments");
  const { address, ...options } = followSettings(flags);
  const { settings, dataDir, walDir, workDir } = options;
  // Not through the terminal, whose writes block and end the process at a closed pipe.
  const log = createStderrLogger("info", (line) => void process.stderr.write(terminalText(line)));
  const platform = createNodePlatform({ log });
  paceDisk(workDir);
  // A wrong directory is reported even if the endpoint is wrong too.
  await request(Promise.resolve().then(() => ownerOfWal(platform.disk, walDir)));
  const context = await openContext(invocation, { isQuiet: true, userAgent: "quorate-backup-follow" });
  if (context.endpoints.length !== 1) throw badArguments("--endpoints must name only the member that owns --data-dir");
  const client = await context.connect();
  const endpoint = new MemberEndpoint(platform, client);
  const tlsFiles = ["cacert", "cert", "key"].map((name) => flags.text(name));
  const otherPaths = [dataDir, walDir, flags.text("recipients-file"), process.env["AWS_CONFIG_FILE"] ?? ""];
  const liveness = await watchLiveness({ tlsFiles, otherPaths }, client, log);
  await request(checkMember(platform, endpoint, walDir));
  await request(checkStore(platform, settings.location));
  const memory = new ChildMemory(cgroupMemoryLimit(), "the follower");
  const follower = new Follower({
    ...options,
    platform,
    endpoint,
    connect: (urls) => context.connect(urls, false),
    openHost: async (database) => (await prepareHost(settings, platform, memory))(database),
  });
  const cannotListen = (message: string): string => `cannot serve on ${flags.text("listen")}: ${message}`;
  const server =
    address &&
    (await request(serveStatus(address, follower.status, liveness, platform.disk), ExitCode.Error, cannotListen));
  try {
    const lock = await request(lockWorkDir(platform, workDir));
    platform.log.info("starting the backup follower", {
      "wal-dir": walDir,
      "work-dir": workDir,
      listen: flags.text("listen"),
    });
    await follower.run(untilSignal()).finally(() => lock.release());
  } finally {
    server?.close().closeAllConnections();
  }
}

/** A wrong bucket or credential is an error. An outage is not, because the uploader outlasts it. */
async function checkStore(platform: Platform, location: RepositoryLocation): Promise<void> {
  const store = await openStore(platform, location);
  try {
    await store.children(timelinesFolder);
    await store.checkPut?.(`${timelinesFolder}permission-check`);
  } catch (error) {
    if (!(error instanceof StoreError) || isPermanent(error)) throw error;
  } finally {
    store.close();
  }
}

async function lockWorkDir({ disk }: Platform, path: string): Promise<DirectoryLock> {
  disk.makeDirectory(path);
  const lock = await disk.tryLockDirectory(path);
  if (lock === undefined) throw new Error(`another process uses the work directory ${path}`);
  return lock;
}
