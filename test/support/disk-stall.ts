/** Stalls the disk of a quorate process, with the library in disk-stall.c. Upstream etcd bypasses the C library. Needs `cc`. */
import { execFileSync } from "node:child_process";
import { realpathSync, rmSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";

export type StalledCalls = "syncs" | "writes";

export class DiskStall {
  /** The environment of the processes that it affects. */
  readonly env: { readonly LD_PRELOAD: string; readonly STALL_CONTROL: string; readonly UV_USE_IO_URING: string };

  /** @param folder - for the library and its control file. */
  constructor(folder: string) {
    const library = join(folder, "disk-stall.so");
    execFileSync("cc", [
      "-std=gnu23",
      "-shared",
      "-fPIC",
      "-O1",
      "-o",
      library,
      resolve("test/support/disk-stall.c"),
      "-ldl",
    ]);
    // Some Node.js releases submit file operations to io_uring, which bypasses the C library.
    this.env = { LD_PRELOAD: library, STALL_CONTROL: join(folder, "disk-stall"), UV_USE_IO_URING: "0" };
  }

  /** Affects the files below `directory`. */
  begin(calls: StalledCalls, directory: string): void {
    symlinkSync(`${calls}:${realpathSync(directory)}/`, this.env.STALL_CONTROL);
  }

  /** Makes every fsync below `directory` succeed immediately, however busy the machine's disk is. */
  skipSyncs(directory: string): void {
    symlinkSync(`no-syncs:${realpathSync(directory)}/`, this.env.STALL_CONTROL);
  }

  end(): void {
    rmSync(this.env.STALL_CONTROL, { force: true });
  }
}
