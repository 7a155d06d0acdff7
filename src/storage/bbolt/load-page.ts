/** Reads one branch or leaf run from the file and validates it. */
import type { Arena } from "../../base/arena.ts";
import { findPageCorruption, Page } from "./page.ts";
import type { TxHost } from "./tx-host.ts";

/**
 * @param firstPage - the first page of the run, if it was already read.
 * @throws {CorruptionError}
 */
export function loadPage(host: TxHost, id: number, highWater: number, firstPage?: Uint8Array, arena?: Arena): Page {
  const { reads, runs } = host;
  const { pageSize } = host.meta;
  if (!(id >= 2 && id < highWater)) host.corrupt(`a reference to page ${id}, outside [2, ${highWater})`);
  const read = (pages: number): Uint8Array => {
    const size = pages * pageSize;
    const source = pages === 1 ? firstPage : undefined;
    if (source === undefined) reads.readable(id * pageSize, size, size);
    const bytes = arena?.allocate(size) ?? new Uint8Array(size);
    if (source !== undefined) bytes.set(source);
    else if (reads.readSync(bytes, id * pageSize) < size) host.corrupt("the file ends inside the page", id);
    return bytes;
  };
  let page = new Page(id, read(Math.min(runs.get(id), highWater - id)));
  const { words } = page;
  if (words[0] + words[1] * 0x1_0000_0000 !== id) host.corrupt(`the page header has ID ${words[0]}`, id);
  const run = words[3] + 1;
  if (id + run > highWater) host.corrupt(`a run of ${run} pages goes beyond page ${highWater}`, id);
  runs.set(id, run);
  if (run * pageSize !== page.bytes.length) page = new Page(id, read(run));
  const problem = findPageCorruption(page.bytes, page.words, 0, page.bytes.length);
  if (problem !== undefined) host.corrupt(problem, id);
  return page;
}
