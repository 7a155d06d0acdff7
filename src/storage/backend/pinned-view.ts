/** A pinned view: a reader over a fixed list of write buffers and a held transaction. */
import type { PinnedView } from "./bucket.ts";
import { type Layer, LayeredReader } from "./layered-reader.ts";
import type { TreeReader } from "./tree-reader.ts";

export class BackendView extends LayeredReader implements PinnedView {
  readonly #tree: TreeReader;
  readonly #onRelease: () => void;
  #released = false;

  constructor(layers: readonly Layer[], tree: TreeReader, onRelease: () => void) {
    super(layers, tree);
    this.#tree = tree;
    this.#onRelease = onRelease;
  }

  release(): void {
    if (this.#released) return;
    this.#released = true;
    this.#tree.close();
    this.#onRelease();
  }
}
