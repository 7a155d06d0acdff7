/** HashKV of a database that no store is open on, in steps. The database is only read. */
import { failpointsOff } from "../base/failpoints.ts";
import type { Steps, WorkMeter } from "../base/steps.ts";
import { Core } from "./core.ts";
import { HashJob, type KeyValueHash } from "./hash.ts";
import { KeyIndex } from "./index/key-index.ts";
import type { HashSeed } from "../base/key-hash.ts";
import { noLeases } from "./lease-book.ts";
import { restore } from "./restore.ts";
import type { RowStore } from "./row-store.ts";

/** Hashes at the newest revision. @throws {CorruptionError} from a step, when a page or row cannot be decoded. */
export function* hashBackend(
  rows: RowStore,
  meter: WorkMeter,
  seed: HashSeed,
): Steps<KeyValueHash & { readonly keyCount: number }> {
  const core = new Core({ rows, index: new KeyIndex(seed), leases: noLeases, failpoints: failpointsOff, meter });
  const unfinished = yield* restore(core, {
    rows,
    leases: noLeases,
    rowsPerStep: meter.unitsPerStep,
    warn: () => undefined,
  });
  if (unfinished !== undefined) core.compactRevision = unfinished;
  const hash = yield* new HashJob(core, 0, undefined).run(meter);
  return { ...hash, keyCount: core.index.liveCount };
}
