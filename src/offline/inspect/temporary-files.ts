/** Files for intermediate data. The name is removed before anything is written, so no data remains, however the process ends. */
import { type Disk, DiskError, type DiskFile } from "../../platform/disk.ts";

/** Returns an empty file, which the caller closes. @throws {DiskError} */
export type TemporaryFiles = () => DiskFile;

/** @param path - unused. */
export function unlinkedFiles(disk: Disk, path: string): TemporaryFiles {
  return () => {
    const file = disk.open(path, "createNew", 0o600);
    try {
      disk.remove(path);
      return file;
    } catch (error) {
      file.close();
      throw error;
    }
  };
}

/**
 * A view of `disk` in which `path` names an unlinked file, for code that opens a file by its path several times. The file is
 * freed when it has been removed from the view and every handle is closed.
 */
export function withUnlinkedPath(disk: Disk, path: string): Disk {
  let named: { readonly share: () => DiskFile; readonly own: DiskFile } | undefined;
  const open: Disk["open"] = (name, mode, permissions) => {
    if (name !== path) return disk.open(name, mode, permissions);
    if (named !== undefined && mode === "createNew") throw new DiskError("EEXIST", path, `${path} exists`);
    if (named === undefined) {
      if (mode === "read" || mode === "write") throw new DiskError("ENOENT", path, `${path} does not exist`);
      const share = sharing(unlinkedFiles(disk, path)());
      named = { share, own: share() };
    }
    return named.share();
  };
  const remove: Disk["remove"] = (name, options) => {
    if (name !== path) return disk.remove(name, options);
    named?.own.close();
    named = undefined;
  };
  return overriding(disk, {
    open,
    remove,
    openAsync: async (name, ...rest) => (name === path ? open(name, ...rest) : disk.openAsync(name, ...rest)),
    removeAsync: async (name, options) => (name === path ? remove(name) : disk.removeAsync(name, options)),
  });
}

/** Returns handles of `file`, the last of which closes it. */
function sharing(file: DiskFile): () => DiskFile {
  let handles = 0;
  return () => {
    let isOpen = true;
    handles++;
    const close = (): void => {
      if (isOpen && --handles === 0) file.close();
      isOpen = false;
    };
    return overriding(file, { close, closeAsync: async () => close() });
  };
}

function overriding<Target extends object>(target: Target, overrides: Partial<Target>): Target {
  return new Proxy(target, {
    get(_, name) {
      const value: unknown = Reflect.get(name in overrides ? overrides : target, name);
      return typeof value === "function" ? value.bind(target) : value;
    },
  });
}
