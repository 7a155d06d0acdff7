/**
 * All writes that are not yet in the tree: the current buffer, the sealed buffers and those being merged, newest first.
 * Reads see them layered over the tree.
 */
import { Layer, LayeredReader } from "./layered-reader.ts";
import { WriteBuffer } from "./write-buffer.ts";
import type { TreeReader } from "./tree-reader.ts";

export class WriteBuffers {
  /** The buffer that receives new writes. */
  current = new WriteBuffer();
  /** Reads all buffers and the tree. Replaced whenever the list of buffers changes. */
  reader: LayeredReader;
  #tree: TreeReader;
  /** Sealed because of a pinned view or a row out of order, and not being merged yet. */
  #sealed: WriteBuffer[] = [];
  #merging: WriteBuffer[] = [];

  constructor(tree: TreeReader) {
    this.#tree = tree;
    this.reader = this.#newReader();
  }

  get tree(): TreeReader {
    return this.#tree;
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
    for (const buffer of this.#sealed) bytes += buffer.bytes;
    for (const buffer of this.#merging) bytes += buffer.bytes;
    return bytes;
  }

  /** Seals the current buffer, so that a pinned view does not see later changes. */
  seal(): void {
    this.#sealed.unshift(this.current);
    this.current = new WriteBuffer();
    this.reader = this.#newReader();
  }

  /** Closes the batch. @returns its buffers, oldest first, to be merged into the tree. */
  beginMerge(): readonly WriteBuffer[] {
    this.#merging = this.current.operations > 0 ? [this.current, ...this.#sealed] : this.#sealed;
    this.#sealed = [];
    this.current = new WriteBuffer();
    this.reader = this.#newReader();
    return this.#merging.toReversed();
  }

  /** Call when the merged buffers are committed to the tree. */
  merged(tree: TreeReader): void {
    this.#merging = [];
    this.changeTree(tree);
  }

  changeTree(tree: TreeReader): void {
    this.#tree.close();
    this.#tree = tree;
    this.reader = this.#newReader();
  }

  /** Drops all buffered writes after the database has been replaced. */
  restart(tree: TreeReader): void {
    this.current = new WriteBuffer();
    this.#sealed = [];
    this.changeTree(tree);
  }

  /** Keeps the buffers unchanged, without closing the batch. @returns them, oldest first. */
  freeze(): readonly WriteBuffer[] {
    if (this.current.operations > 0) this.seal();
    return [...this.#sealed, ...this.#merging].toReversed();
  }

  /** The layers of a view of the current state. */
  pin(): Layer[] {
    const layers: Layer[] = [];
    if (this.current.operations > 0) {
      this.current.pinned = true;
      layers.push(new Layer(this.current, this.current.puts.length));
    }
    for (const buffer of [...this.#sealed, ...this.#merging]) layers.push(new Layer(buffer));
    return layers;
  }

  #newReader(): LayeredReader {
    const buffers = [this.current, ...this.#sealed, ...this.#merging];
    return new LayeredReader(
      buffers.map((buffer) => new Layer(buffer)),
      this.#tree,
    );
  }
}
