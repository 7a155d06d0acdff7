/** Builds auto-join from the flags. It is loaded only for a member that has `--quorate-auto-join`. */
import { AutoJoin, type AutoJoinOptions } from "../auto-join/auto-join.ts";
import type { BackupHost } from "../backup/continuous/context.ts";
import type { RepositoryLocation } from "../backup/store/location.ts";
import type { ObjectStore } from "../backup/store/object-store.ts";
import { retryingStore } from "../backup/store/retrying-store.ts";
import { keysOfLines } from "../base/user-text.ts";
import { loadUserText } from "../platform/node/user-file.ts";
import type { Platform } from "../platform/platform.ts";
import type { Settings } from "./settings/settings.ts";
import { connector } from "./start-or-repair.ts";

/** How long a request to the repository is repeated before the member logs the error and starts over. */
const retryLimitMs = 30_000;

export interface AutoJoinHost extends Pick<AutoJoinOptions, "config" | "platform" | "onWaiting"> {
  readonly settings: Settings;
  readonly backupHost: BackupHost | undefined;
}

export function createAutoJoin({ settings, backupHost, ...options }: AutoJoinHost): AutoJoin {
  const { platform } = options;
  const { values, restoreSource } = settings;
  return new AutoJoin({
    ...options,
    mayRestore: values["quorate-auto-join-restore"],
    dnsName: values["quorate-auto-join-dns-name"] || undefined,
    connect: connector(values, platform, platform.log.withCaller("embed/auto-join-host.ts")),
    backups: {
      repositories: locationsOf(settings).map((location) => () => open(platform, location, backupHost)),
      directory: locationsOf(settings).find((location) => location.kind === "directory")?.path,
      source: restoreSource && (() => open(platform, restoreSource, backupHost)),
      timeline: values["quorate-auto-join-timeline"] || undefined,
      identities: () => loadIdentities(values["quorate-auto-join-identity-file"]),
    },
  });
}

function locationsOf({ continuousBackup, backup }: Settings): RepositoryLocation[] {
  const scheduled = backup && (backup.bucket ?? ({ kind: "directory", path: backup.directory } as const));
  return [continuousBackup?.location, scheduled].filter((location) => location !== undefined);
}

async function open(platform: Platform, location: RepositoryLocation, host?: BackupHost): Promise<ObjectStore> {
  const store = host?.store ?? (await (await import("../backup/store/open-store.ts")).openStore(platform, location));
  return retryingStore(store, { clock: platform.clock, random: platform.random, limitMs: retryLimitMs });
}

async function loadIdentities(path: string): Promise<string[]> {
  if (path === "") return [];
  const identities = keysOfLines(await loadUserText(path));
  if (identities.length === 0) throw new Error(`${path} holds no identity`);
  return identities;
}
