/**
 * A member's copy of its cluster's {@link FirstServed}, in `member/first-served.json`, which upstream etcd ignores. A peer
 * can change it while the member serves, so all I/O is asynchronous.
 */
import { join } from "node:path";
import { readOrigin } from "../backup/repository/origin.ts";
import type { Disk } from "../platform/disk.ts";
import type { Platform } from "../platform/platform.ts";
import { type FirstServed, parseFirstServed, rankOf } from "./cluster-report.ts";

const fileName = "first-served.json";
const bytesMax = 1 << 20;

export class ClusterAge {
  readonly #platform: Platform;
  readonly #memberDir: string;
  /** The cluster that this directory was recovered or restored from. Members that join later learn it from their peers. */
  #source: string | undefined;
  #firstServed: FirstServed | undefined;
  #savedText: string | undefined;
  #saving = Promise.resolve();

  constructor(platform: Platform, memberDir: string) {
    this.#platform = platform;
    this.#memberDir = memberDir;
  }

  /** Call before each start of the member. */
  async load(): Promise<void> {
    const { disk } = this.#platform;
    const { clusterId, parentClusterId } = await readOrigin(disk, this.#memberDir);
    this.#source = clusterId ?? parentClusterId;
    this.#firstServed = await read(disk, join(this.#memberDir, fileName));
  }

  get firstServed(): FirstServed | undefined {
    return this.#firstServed;
  }

  /** Keeps the higher rank, and a source that either value has. A change is saved in the background. */
  merge(other: FirstServed): void {
    const own = this.#firstServed;
    const [higher, lower] = own !== undefined && rankOf(own) >= rankOf(other) ? [own, other] : [other, own];
    const replaces = higher.replaces ?? lower?.replaces ?? this.#source;
    if (higher === own && replaces === own.replaces) return;
    this.#firstServed = { ...higher, replaces };
    void this.save();
  }

  /** Never rejects: a full disk must not prevent a start. */
  save(): Promise<void> {
    const log = this.#platform.log.withCaller("auto-join/cluster-age.ts");
    this.#saving = this.#saving
      .then(() => this.#write())
      .catch((error: unknown) => log.warn("failed to record when this cluster first served", { error }));
    return this.#saving;
  }

  async #write(): Promise<void> {
    const { disk } = this.#platform;
    const path = join(this.#memberDir, fileName);
    const text = `${JSON.stringify(this.#firstServed)}\n`;
    if (text === this.#savedText) return;
    const file = await disk.openAsync(`${path}.tmp`, "create", 0o600);
    try {
      await file.truncateAsync(0);
      await file.write(Buffer.from(text), 0);
      await file.sync();
    } finally {
      await file.closeAsync();
    }
    await disk.renameAsync(`${path}.tmp`, path);
    await disk.syncDirectory(this.#memberDir);
    this.#savedText = text;
  }
}

/** Undefined if the file is missing or invalid. */
async function read(disk: Disk, path: string): Promise<FirstServed | undefined> {
  const status = await disk.statAsync(path);
  if (status === undefined) return undefined;
  const file = await disk.openAsync(path, "read");
  try {
    const bytes = Buffer.alloc(Math.min(status.size, bytesMax));
    return parseFirstServed(JSON.parse(bytes.toString("utf8", 0, await file.read(bytes, 0))));
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  } finally {
    await file.closeAsync();
  }
}
