/**
 * Replays a trace onto the virtual drive, whose power failure drops unsynced sectors and directory entries, and writes
 * the result to disk.
 */
import { closeSync, ftruncateSync, mkdirSync, openSync, readdirSync, readFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { DirectoryInode, FileInode, type Inode, VirtualDrive } from "../../../src/platform/virtual/drive.ts";
import type { TraceEvent } from "./trace.ts";

/** Selects syncs to ignore by the path under which their file was opened. */
export type OmittedSyncs = RegExp | undefined;

export function replay(events: readonly TraceEvent[], seed: number, omitted?: OmittedSyncs): VirtualDrive {
  const drive = new VirtualDrive({ seed });
  const files = new Map<string, { inode: Inode; path: string }>();
  const syncs = new Map<string, () => void>();
  const setName = (path: string, inode: Inode | undefined): void => {
    const { directory, name } = drive.parent(path);
    directory.change(new Map([[name, inode]]));
  };
  const fileOf = (fd: string): FileInode => {
    const inode = files.get(fd)?.inode;
    if (inode?.kind !== "file") throw new Error(`descriptor ${fd} is not a recorded file`);
    return inode;
  };
  for (const event of events) {
    if (event.kind === "open") {
      if (drive.find(event.path) === undefined) setName(event.path, new FileInode(0o600));
      files.set(event.fd, { inode: drive.find(event.path)!, path: event.path });
    } else if (event.kind === "write") fileOf(event.fd).write(event.bytes, event.position);
    else if (event.kind === "truncate") fileOf(event.fd).truncate(event.size);
    else if (event.kind === "mkdir") setName(event.path, new DirectoryInode(0o700));
    else if (event.kind === "remove") setName(event.path, undefined);
    else if (event.kind === "rename") rename(drive, event.from, event.to);
    else if (event.kind === "synced") syncs.get(event.thread)?.();
    else if (event.kind === "sync") {
      const { inode, path } = files.get(event.fd)!;
      // A sync covers the changes that were made before it began.
      const end = omitted?.test(path) === true ? 0 : inode.committed + inode.pending.length;
      syncs.set(event.thread, () => inode.commitTo(end));
    }
  }
  return drive;
}

function rename(drive: VirtualDrive, from: string, to: string): void {
  const [source, target] = [drive.parent(from), drive.parent(to)];
  if (source.directory !== target.directory) throw new Error(`unexpected rename between directories: ${from} to ${to}`);
  source.directory.change(
    new Map<string, Inode | undefined>([[source.name, undefined]]).set(target.name, drive.find(from)),
  );
}

/** The worst power failure: nothing that was not synced survives. */
export function dropUnsynced(inode: Inode): void {
  inode.pending = [];
  if (inode.kind === "directory") for (const child of inode.durable.values()) dropUnsynced(child);
}

export function writeImage(inode: Inode, path: string): void {
  if (inode.kind === "directory") {
    mkdirSync(path, 0o700);
    for (const [name, child] of inode.current) writeImage(child, join(path, name));
    return;
  }
  const file = openSync(path, "wx", 0o600);
  for (const [position, page] of inode.current.allocatedPages()) writeSync(file, page, 0, page.length, position);
  ftruncateSync(file, inode.current.size);
  closeSync(file);
}

/** The paths at which the real directory differs from the replayed one. */
export function differences(inode: Inode | undefined, path: string): string[] {
  if (inode === undefined) return [path];
  if (inode.kind === "directory") {
    const names = new Set([...readdirSync(path), ...inode.current.keys()]);
    return [...names].flatMap((name) => differences(inode.current.get(name), join(path, name)));
  }
  const replayed = Buffer.alloc(inode.current.size);
  inode.current.read(replayed, 0);
  return replayed.equals(readFileSync(path)) ? [] : [path];
}
