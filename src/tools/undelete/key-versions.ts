/** Versions of keys as records of a `KeySorter`, so that a large scope need not fit in memory. */
import { type Keyed, KeySorter, type RecordFormat, type SortSpace } from "../../offline/inspect/key-sorter.ts";
import type { Version } from "./version.ts";

export interface KeyVersion extends Keyed {
  /** The revision that created the key, or for a deletion the one that deleted it. */
  readonly created: bigint;
  /** Undefined for a deletion. */
  readonly version: Version | undefined;
}

const tenures = ["lasting", "owned", "routine"] as const;
/** A hash, or a revision in decimal. */
const contentBytesMax = 20;
const Field = { created: 0, revision: 8, tenure: 16, flags: 17, contentBytes: 18, content: 19 } as const;

const format: RecordFormat<KeyVersion> = {
  bytes: Field.content + contentBytesMax,
  write({ created, version }, buffer, at) {
    buffer.writeBigInt64LE(created, at + Field.created);
    buffer[at + Field.tenure] = version === undefined ? tenures.length : tenures.indexOf(version.tenure);
    if (version === undefined) return;
    const flags = [
      version.isTerminating,
      version.isEncrypted,
      version.hasStatus,
      version.isRecreated,
      version.isRewritten,
    ];
    buffer.writeBigInt64LE(version.revision, at + Field.revision);
    buffer[at + Field.flags] = flags.reduce((bits, flag, bit) => bits | (Number(flag) << bit), 0);
    buffer[at + Field.contentBytes] = buffer.write(version.content, at + Field.content, contentBytesMax, "latin1");
  },
  read(key, buffer, at) {
    const created = buffer.readBigInt64LE(at + Field.created);
    const tenure = tenures.at(buffer[at + Field.tenure]);
    if (tenure === undefined) return { key, created, version: undefined };
    const flag = (bit: number): boolean => (buffer[at + Field.flags] & (1 << bit)) !== 0;
    const version: Version = {
      revision: buffer.readBigInt64LE(at + Field.revision),
      content: buffer.toString("latin1", at + Field.content, at + Field.content + buffer[at + Field.contentBytes]),
      tenure,
      isTerminating: flag(0),
      isEncrypted: flag(1),
      hasStatus: flag(2),
      isRecreated: flag(3),
      isRewritten: flag(4),
    };
    return { key, created, version };
  },
};

/** The caller closes it. */
export function keyVersions(space: SortSpace): KeySorter<KeyVersion> {
  return new KeySorter(format, space);
}
