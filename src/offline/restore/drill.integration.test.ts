import { createHash } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { expect, onTestFinished, test } from "vitest";
import { removeDirectory, temporaryDirectory } from "../../../test/support/fixture.ts";
import { NodeClock } from "../../platform/node/clock.ts";
import { NodeDisk } from "../../platform/node/disk.ts";
import { mute } from "../../platform/quiet-logger.ts";
import { drill, drillInPlace } from "./drill.ts";

const host = { disk: new NodeDisk(mute), clock: new NodeClock(), log: mute };
const pageBytes = 4096;

test.each(["with-members", "compacted-defragmented"])(
  "a check in place accepts no more than a restore: %s",
  async (name) => {
    const directory = temporaryDirectory();
    onTestFinished(() => removeDirectory(directory));
    const [path, scratch] = [join(directory, "snapshot.db"), join(directory, "scratch")];
    const original = gunzipSync(
      readFileSync(join(import.meta.dirname, "../../../test/fixtures/snapshots", name, "snapshot.db.gz")),
    );
    writeFileSync(path, original);
    const hashOfRestore = () => drill(host, path, scratch).then((result) => ({ ...result, restoreMs: undefined }));
    expect(await drillInPlace(host, path, scratch)).toEqual(await hashOfRestore());
    expect(readFileSync(path).equals(original)).toBe(true);
    expect(readdirSync(directory)).toEqual(["snapshot.db"]);

    let rejected = 0;
    for (let page = 2; page < 14 && page * pageBytes < original.length - 32; page++) {
      const database = Buffer.from(original.subarray(0, -32)).fill(0xff, page * pageBytes, (page + 1) * pageBytes);
      writeFileSync(path, Buffer.concat([database, original.subarray(-32)]));
      await expect(drillInPlace(host, path, scratch)).rejects.toThrow("expected sha256");
      // A member computes the digest from the corrupt pages.
      writeFileSync(path, Buffer.concat([database, createHash("sha256").update(database).digest()]));
      const restored = await hashOfRestore().catch(() => undefined);
      expect(await drillInPlace(host, path, scratch).catch(() => undefined)).toEqual(restored);
      if (restored === undefined) rejected++;
    }
    expect(rejected).toBeGreaterThan(0);
  },
);
