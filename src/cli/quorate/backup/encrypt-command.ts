/** `quorate backup encrypt`: encrypts a snapshot file to age recipients. */
import { join } from "node:path";
import { hasScheme } from "../../../backup/store/location.ts";
import type { ObjectStore } from "../../../backup/store/object-store.ts";
import { putFile, writeChunks } from "../../../backup/store/transfer.ts";
import { formatOfPath, isUnpackable, unsupportedFormat } from "../../../offline/unpack/file-format.ts";
import { NodeDisk } from "../../../platform/node/disk.ts";
import { tryRemove } from "../../../platform/try-remove.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { withCleanup } from "../../shared/clean-up.ts";
import { ConsoleLogger } from "../../shared/console-logger.ts";
import { badArguments } from "../../shared/failure.ts";
import { humanSize } from "../../../base/human-size.ts";
import { createEncrypter, encryptFile, type FileDigest } from "../../../backup/encrypt.ts";
import { pathExists } from "../../shared/new-file.ts";
import { recipientFlags, recipientsOf } from "./recipients.ts";
import { s3WriteFlags, splitObjectUrl, withRepository } from "./repository-flags.ts";
import { withScratch } from "./scratch.ts";

export const encryptCommand: Command = {
  name: "encrypt",
  synopsis: "<file> <new file>",
  summary: "Encrypts a snapshot file to age recipients; either file may be s3://bucket/key",
  description:
    "The input is left as it is, and an existing output is never overwritten. The age program can decrypt the result.",
  example: "quorate backup encrypt snapshot.db snapshot.db.age --recipients-file recipients.txt",
  exitCodes: { 1: "No encrypted file was written." },
  ignoresOtherFormats: true,
  isOffline: true,
  completes: "file",
  showsProgress: "always",
  flags: [...recipientFlags, ...s3WriteFlags],
  run: encrypt,
};

async function encrypt({ args, flags, terminal }: Invocation): Promise<void> {
  if (args.length !== 2) throw badArguments("backup encrypt needs an input file and an output file");
  const [source, target] = args;
  const recipients = recipientsOf(flags);
  if (recipients.length === 0) throw badArguments("backup encrypt needs --recipient or --recipients-file");
  const log = new ConsoleLogger(terminal.error, "backup/encrypt-command.ts");
  const disk = new NodeDisk(log);
  const encrypter = createEncrypter(recipients);
  const encryptLocal = (from: string, to: string): Promise<FileDigest> => {
    const format = formatOfPath(disk, from);
    if (format !== undefined && !isUnpackable(format)) {
      const { message } = unsupportedFormat({ name: source }, [format]);
      terminal.error.write(`Warning: quorate cannot restore the result directly, because ${message}\n`);
    }
    // An existing file is rejected below, and must not be removed.
    let isComplete = pathExists(to);
    const cleanUp = (): void => {
      if (!isComplete) tryRemove(disk, to, log);
    };
    return withCleanup(cleanUp, async () => {
      const digest = await encryptFile(disk, encrypter, from, to);
      isComplete = true;
      return digest;
    });
  };
  const withObject = (url: string, use: (store: ObjectStore, key: string) => Promise<unknown>): Promise<unknown> => {
    const { folder, name } = splitObjectUrl(url);
    return withRepository(folder, flags, { disk }, ({ store }) => use(store, name));
  };
  const encryptThrough = async (scratch: string): Promise<FileDigest> => {
    const from = hasScheme(source) ? join(scratch, "plain") : source;
    if (from !== source) await withObject(source, (store, key) => writeChunks(disk, from, store.get(key)));
    if (!hasScheme(target)) return encryptLocal(from, target);
    const path = join(scratch, "encrypted");
    const digest = await encryptLocal(from, path);
    await withObject(target, async (store, key) => {
      if ((await store.children("")).includes(key)) throw new Error(`${store.url}/${key} exists`);
      await putFile(store, key, { disk, path });
    });
    return digest;
  };
  const output = await (args.some(hasScheme) ? withScratch("", encryptThrough) : encryptLocal(source, target));
  terminal.output.write(
    flags.text("write-out") === "json"
      ? `${JSON.stringify(output)}\n`
      : `Wrote ${target} (${humanSize(output.size)}, encrypted to ${recipients.length} recipient(s))\n`,
  );
}
