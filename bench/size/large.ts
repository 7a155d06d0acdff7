/** A database of large values, far larger than the page cache, on one member. Needs twice its size on disk, for the WAL and the database. */
import { connect } from "../connect.ts";
import { findContenders } from "../contenders.ts";
import { compact, fill, forEach } from "../database.ts";
import { RawClient } from "../raw-client.ts";
import { mebibytes } from "../report.ts";
import { keyOf, list, range } from "../requests.ts";
import type { OptionsOf } from "../scenarios.ts";
import { Member } from "./member.ts";
import { call, receiveSnapshot } from "./operations.ts";
import { measurePhases } from "./phases.ts";

const pageBytes = 24 << 20;
const longListBytes = 512 << 20;
const writers = 32;
const readers = 16;
const randomReads = 1_000;

export async function large(options: OptionsOf<"large">): Promise<void> {
  const valueBytes = Math.ceil(options["value-kib"] * 1024);
  const keyCount = Math.ceil((options.gigabytes * 2 ** 30) / valueBytes);
  const pageKeys = Math.ceil(pageBytes / valueBytes);
  const longListKeys = Math.min(keyCount, Math.ceil(longListBytes / valueBytes));
  const [contender] = findContenders(options, "etcd36");
  const member = await Member.create("member", { contender, folder: options.work });
  const client = connect(member.port, { dialTimeoutMs: 30_000 });
  let rejections = 0;
  const put = async (puts: number) => (rejections += await fill(client, { puts, valueBytes, streams: writers }));
  console.log(`${keyCount} keys with values of ${options["value-kib"]} KiB`);

  await measurePhases([member], async (phases) => {
    const measure = (name: string, keys: number, operation: () => Promise<unknown>) =>
      phases.measure(name, [member], undefined, operation, keys * valueBytes);
    const readAll = async (when: string): Promise<void> => {
      const raw = await RawClient.connect(member.port);
      const readOne = () => call(raw, "Range", range(keyOf(Math.floor(Math.random() * keyCount)), false));
      const readPage = (page: number) => call(raw, "Range", list(keyOf(page * pageKeys), pageKeys));
      await measure(`${when}: random reads`, randomReads, () => forEach(randomReads, readers, readOne));
      await measure(`${when}: all keys in pages of ${pageKeys}`, keyCount, () =>
        forEach(keyCount / pageKeys, 1, readPage),
      );
      await measure(`${when}: ${longListKeys} keys in one list`, longListKeys, () =>
        call(raw, "Range", list(keyOf(0), longListKeys)),
      );
      raw.close();
    };
    await member.start();
    await measure("fill", keyCount, () => put(keyCount));
    await readAll("after the fill");
    await measure("snapshot", keyCount, () => receiveSnapshot(client));
    await member.stop();
    await measure(`restart with ${mebibytes(member.databaseBytes)} MiB`, keyCount, () => member.start());
    await readAll("after the restart");
    await measure("overwrite a tenth", keyCount / 10, () => put(Math.round(keyCount / 10)));
    await measure("compaction", keyCount / 10, () => compact(client));
    client.close();
  });
  console.log(`${rejections} puts were rejected and retried because backend commits lagged`);
}
