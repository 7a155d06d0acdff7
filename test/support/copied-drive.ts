/** Point-in-time copies of virtual drives. */
import { DirectoryInode, FileInode, type Inode } from "../../src/platform/virtual/drive.ts";

/** Durably copies the contents of one directory into another. */
export function copyContents(source: DirectoryInode, target: DirectoryInode): void {
  const copies = [...source.current].map(([name, inode]): [string, Inode] => [name, copyOf(inode)]);
  target.change(new Map(copies));
  target.commitTo(target.committed + target.pending.length);
}

function copyOf(inode: Inode): Inode {
  if (inode.kind === "file") {
    const file = new FileInode(inode.permissions);
    file.current = inode.current.clone();
    file.durable = inode.current.clone();
    return file;
  }
  const directory = new DirectoryInode(inode.permissions);
  copyContents(inode, directory);
  return directory;
}
