/**
 * The length of the run that begins at each page, in one byte per page. Only a run's header has it, so a miss would otherwise
 * take two reads in sequence. It is a hint that decides how much is read, never how the bytes are interpreted.
 */
import { PagedNumbers } from "../../base/paged-numbers.ts";

const overflowMax = 0xff;
/** Reading a run of up to this many pages costs less than a second read for a part of it. */
export const shortRunPages = 16;

export class RunLengths {
  readonly #overflow = new PagedNumbers(Uint8Array);

  set(id: number, pages: number): void {
    this.#overflow.set(id, pages - 1 <= overflowMax ? pages - 1 : 0);
  }

  /** 1 if the length is unknown or above 256. */
  get(id: number): number {
    return this.#overflow.get(id) + 1;
  }

  /** The pages to read first, for a reader that may need only a part of the run. */
  firstRead(id: number): number {
    const pages = this.get(id);
    return pages <= shortRunPages ? pages : 1;
  }
}
