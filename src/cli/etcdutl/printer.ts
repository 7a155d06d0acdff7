/** The formats of `etcdutl -w`. */
import { CommandFailure, ExitCode } from "../shared/failure.ts";
import { humanSize } from "../../base/human-size.ts";
import type { Terminal } from "../shared/terminal.ts";
import { renderTable } from "../shared/text-table.ts";
import { usesV37Style } from "../shared/version.ts";
import type { FileHash } from "../../offline/inspect/hash-kv.ts";
import type { SnapshotStatus } from "../../offline/inspect/snapshot-status.ts";

/** One result, with the data for every output format. */
interface Report {
  readonly header: readonly string[];
  readonly row: readonly string[];
  /** Names and values for the `fields` format. */
  readonly fields: readonly (readonly [string, string | number])[];
  readonly json: object;
  /** The file's storage version, which selects the table style. */
  readonly storageVersion: string;
}

export function statusReport(status: SnapshotStatus): Report {
  const { hash, revision, totalKey, totalSize, version } = status;
  return {
    header: ["hash", "revision", "total keys", "total size", "version"],
    row: [hash.toString(16), String(revision), String(totalKey), humanSize(totalSize), version],
    fields: [
      ["Hash", hash],
      ["Revision", revision],
      ["Keys", totalKey],
      ["Size", totalSize],
      ["Version", version],
    ],
    json: { hash, revision, totalKey, totalSize, version },
    storageVersion: version,
  };
}

export function hashReport({ hash, hashRevision, compactRevision }: FileHash, version: string): Report {
  return {
    header: ["hash", "hash revision", "compact revision"],
    row: [String(hash), String(hashRevision), String(compactRevision)],
    fields: [
      ["Hash", hash],
      ["Hash revision", hashRevision],
      ["Compact revision", compactRevision],
    ],
    json: { hash, hashRevision, compactRevision },
    storageVersion: version,
  };
}

type Printer = (report: Report) => string;

const printers: Readonly<Record<string, Printer>> = {
  simple: ({ row }) => `${row.join(", ")}\n`,
  fields: ({ fields }) => fields.map(([name, value]) => `"${name}" : ${value}\n`).join(""),
  json: ({ json }) => `${JSON.stringify(json)}\n`,
  table: ({ header, row, storageVersion }) => renderTable(header, [row], { isLined: usesV37Style(storageVersion) }),
  protobuf: () => {
    throw new CommandFailure(ExitCode.BadFeature, "protobuf not supported as output format");
  },
};

/** @throws {CommandFailure} for a format that does not exist. */
export function createPrinter(format: string, terminal: Terminal): (report: Report) => void {
  if (!Object.hasOwn(printers, format)) throw new CommandFailure(ExitCode.BadFeature, "unsupported output format");
  return (report) => terminal.output.write(printers[format](report));
}
