/**
 * The writes that are not in the tree yet: the batch that grows, those that are closed, and those being merged, newest first.
 * Reads see all of them over the tree.
 */
import { Layer, LayeredReader } from "./layered-reader.ts";
import { WriteBuffer } from "./write-buffer.ts";
import type { TreeReader } from "./tree-reader.ts";

export class WriteBuffers {
  /** The batch that grows. */
  current = new WriteBuffer();
  /** Over all stages and the tree; another one whenever the list of stages changes. */
  reader: LayeredReader;
  #tree: TreeReader;
  /** Closed because of a pinned view or a row out of order, and not being merged yet. */
  #sealed: WriteBuffer[] = [];
  #merging: WriteBuffer[] = [];

  constructor(tree: TreeReader) {
    this.#tree = tree;
    this.reader = this.#newReader();
  }

  get hasWrites(): boolean {
    return this.current.operations > 0 || this.#sealed.length > 0;
  }

  get sealedCount(): number {
    return this.#sealed.length;
  }

  /** Bytes written and not yet durable. */
  get bytes(): number {
    let bytes = this.current.bytes;
    for (const stage of this.#sealed) bytes += stage.bytes;
    for (const stage of this.#merging) bytes += stage.bytes;
    return bytes;
  }

  /** Closes the current stage: a pinned view must not see what is changed from here on. */
  seal(): void {
    this.#sealed.unshift(this.current);
    this.current = new WriteBuffer();
    this.reader = this.#newReader();
  }

  /** Closes the batch. @returns its stages, oldest first, to be merged into the tree. */
  beginMerge(): readonly WriteBuffer[] {
    this.#merging = this.current.operations > 0 ? [this.current, ...this.#sealed] : this.#sealed;
    this.#sealed = [];
    this.current = new WriteBuffer();
    this.reader = this.#newReader();
    return this.#merging.toReversed();
  }

  /** What was merged is in the tree. */
  merged(tree: TreeReader): void {
    this.#merging = [];
    this.changeTree(tree);
  }

  changeTree(tree: TreeReader): void {
    this.#tree.close();
    this.#tree = tree;
    this.reader = this.#newReader();
  }

  /** Another database takes the place of this one: what was written is dropped. */
  restart(tree: TreeReader): void {
    this.current = new WriteBuffer();
    this.#sealed = [];
    this.changeTree(tree);
  }

  /** What a view over the state of now reads. */
  pin(): Layer[] {
    const layers: Layer[] = [];
    if (this.current.operations > 0) {
      this.current.pinned = true;
      layers.push(new Layer(this.current, this.current.puts.length));
    }
    for (const stage of [...this.#sealed, ...this.#merging]) layers.push(new Layer(stage));
    return layers;
  }

  #newReader(): LayeredReader {
    const stages = [this.current, ...this.#sealed, ...this.#merging];
    return new LayeredReader(
      stages.map((stage) => new Layer(stage)),
      this.#tree,
    );
  }
}
