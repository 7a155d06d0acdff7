/** `etcdutl hashkv`. */
import type { Command } from "../../shared/command.ts";
import { CommandFailure, ExitCode } from "../../shared/failure.ts";
import { readDatabase } from "../read-database.ts";
import { inTransaction, storageVersion } from "../../../offline/inspect/database.ts";
import { hashKeyValues } from "../../../offline/inspect/hash-kv.ts";
import { createPrinter, hashReport } from "../printer.ts";

export const hashKvCommand: Command = {
  name: "hashkv",
  synopsis: "<filename>",
  summary: "Prints the KV history hash of a given file",
  showsProgress: "with a table",
  flags: [{ name: "rev", type: "integer", initial: 0n, usage: "maximum revision to hash (default: latest revision)" }],
  checkArguments: (args) => (args.length === 1 ? undefined : `accepts 1 arg(s), received ${args.length}`),
  async run({ args, flags, terminal }) {
    const print = createPrinter(flags.text("write-out"), terminal);
    const revision = flags.integer("rev");
    if (revision > BigInt(Number.MAX_SAFE_INTEGER)) {
      throw new CommandFailure(ExitCode.Error, "mvcc: required revision is a future revision");
    }
    const wanted = Math.max(0, Number(revision));
    const report = await readDatabase(args[0], terminal, (db, createFile) =>
      inTransaction(db, (tx) => hashReport(hashKeyValues(tx, wanted, createFile), storageVersion(tx))),
    );
    print(report);
  },
};
