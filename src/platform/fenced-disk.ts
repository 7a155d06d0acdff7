/**
 * A disk that can be told to create, rename and delete nothing in some directories, because another process may own them.
 * Such calls then throw {@link DisplacedFileError}. The owners of open files must stop their own writes.
 */
import { isAbsolute, relative, sep } from "node:path";
import type { Disk, OpenMode } from "./disk.ts";
import { DisplacedFileError } from "./file-location.ts";

export class FencedDisk implements Disk {
  isFenced = false;
  /** Paths that begin with it can still be changed. */
  exemptPrefix: string | undefined;
  readonly #disk: Disk;
  readonly #directories: readonly string[];

  constructor(disk: Disk, directories: readonly string[]) {
    this.#disk = disk;
    this.#directories = directories;
  }

  open: Disk["open"] = (path, mode, permissions) => this.#opening(path, mode).open(path, mode, permissions);
  openAsync: Disk["openAsync"] = async (path, mode, permissions) =>
    this.#opening(path, mode).openAsync(path, mode, permissions);
  makeDirectory: Disk["makeDirectory"] = (path, permissions) => this.#changing(path).makeDirectory(path, permissions);
  makeDirectoryAsync: Disk["makeDirectoryAsync"] = async (path) => this.#changing(path).makeDirectoryAsync(path);
  rename: Disk["rename"] = (from, to) => this.#changing(from, to).rename(from, to);
  renameAsync: Disk["renameAsync"] = async (from, to) => this.#changing(from, to).renameAsync(from, to);
  copy: Disk["copy"] = async (from, to) => this.#changing(to).copy(from, to);
  link: Disk["link"] = (from, to) => this.#changing(to).link(from, to);
  remove: Disk["remove"] = (path, options) => this.#changing(path).remove(path, options);
  removeAsync: Disk["removeAsync"] = async (path, options) => this.#changing(path).removeAsync(path, options);
  removeEmptyDirectory: Disk["removeEmptyDirectory"] = async (path) => this.#changing(path).removeEmptyDirectory(path);

  exists: Disk["exists"] = (path) => this.#disk.exists(path);
  stat: Disk["stat"] = (path) => this.#disk.stat(path);
  statAsync: Disk["statAsync"] = (path) => this.#disk.statAsync(path);
  realPath: Disk["realPath"] = (path) => this.#disk.realPath(path);
  list: Disk["list"] = (path) => this.#disk.list(path);
  listAsync: Disk["listAsync"] = (path) => this.#disk.listAsync(path);
  syncDirectory: Disk["syncDirectory"] = (path) => this.#disk.syncDirectory(path);
  syncDirectorySync: Disk["syncDirectorySync"] = (path) => this.#disk.syncDirectorySync(path);
  volume: Disk["volume"] = (path) => this.#disk.volume(path);
  tryLockDirectory: Disk["tryLockDirectory"] = (path) => this.#disk.tryLockDirectory(path);
  hasRecordLock: Disk["hasRecordLock"] = (path) => this.#disk.hasRecordLock(path);
  inheritOwner: Disk["inheritOwner"] = (model, roots) => this.#disk.inheritOwner(model, roots);

  #opening(path: string, mode: OpenMode): Disk {
    return mode === "create" || mode === "createNew" ? this.#changing(path) : this.#disk;
  }

  #changing(...paths: readonly string[]): Disk {
    for (const path of this.isFenced ? paths : []) {
      if (this.exemptPrefix !== undefined && path.startsWith(this.exemptPrefix)) continue;
      const directory = this.#directories.find((each) => contains(each, path));
      if (directory !== undefined) throw new DisplacedFileError(directory);
    }
    return this.#disk;
  }
}

function contains(directory: string, path: string): boolean {
  const rest = relative(directory, path);
  return rest.split(sep)[0] !== ".." && !isAbsolute(rest);
}
