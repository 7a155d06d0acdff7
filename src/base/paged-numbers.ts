/**
 * An unbounded array of numbers outside the JavaScript heap. Growing allocates one page and copies nothing, and the garbage
 * collector sees a page, not its elements. An element that was never set is 0.
 */
const pageShift = 12;
const pageMask = (1 << pageShift) - 1;

type Page = Uint8Array | Uint32Array | Float64Array;

export class PagedNumbers {
  readonly #pages: (Page | undefined)[] = [];
  readonly #Page: new (length: number) => Page;

  constructor(elementType: new (length: number) => Page) {
    this.#Page = elementType;
  }

  get(index: number): number {
    return this.#pages[index >>> pageShift]?.[index & pageMask] ?? 0;
  }

  set(index: number, value: number): void {
    (this.#pages[index >>> pageShift] ??= new this.#Page(pageMask + 1))[index & pageMask] = value;
  }
}
