/**
 * A bucket: a tree of its own inside the file, whose header is the value of an element of its parent.
 *
 *     header, 16 bytes: u64 root page, u64 sequence
 *     root page 0: the bucket is *inline*; a leaf page image (id 0, no padding) follows the header
 *
 * Inside a write transaction the touched part of the tree lives in {@link Node}s. See etcd-io/bbolt bucket.go.
 */
import { latin1Of } from "../../base/bytes.ts";
import { assert } from "../../base/assert.ts";
import type { Steps } from "../../base/steps.ts";
import { reading, type Wait } from "../../base/waits.ts";
import { type AppendSource, LeafAppender } from "./append.ts";
import { BucketError } from "./bucket-error.ts";
import { decodeBucketHeader, encodeBucketHeader, encodeInlineBucket, isInlineable } from "./bucket-header.ts";
import { Cursor, type CursorSource, type PageSource } from "./cursor.ts";
import { bucketElement, keySizeMax, treeDepthMax, valueSizeMax } from "./format.ts";
import { largeRowBytes, Node } from "./node.ts";
import { childIndexFor, compareKeys, type Elements, Page } from "./page.ts";
import { Rebalancer } from "./rebalance.ts";
import type { Tx } from "./tx.ts";

/** Default fill factor of a split page. */
const fillPercentDefault = 0.5;

export class Bucket implements CursorSource {
  readonly #tx: Tx;
  /** Page of the root; 0 while inline. */
  #root: number;
  #sequence: bigint;
  #inline: Page | undefined;
  /** Root of the part that this transaction touched. */
  #rootNode: Node | undefined;
  /** The other nodes, keyed by the page number that their parent refers to. */
  readonly #nodes = new Map<number, Node>();
  readonly #buckets = new Map<string, Bucket>();
  #placeholder = 0;
  /** Share of a page that a split fills, 0.1 to 1; set it again in every transaction. */
  fillPercent = fillPercentDefault;

  private constructor(tx: Tx, root: number, sequence: bigint, inline: Page | undefined) {
    this.#tx = tx;
    this.#root = root;
    this.#sequence = sequence;
    this.#inline = inline;
  }

  /** The root bucket of a transaction. */
  static root(tx: Tx, root: number, sequence: bigint): Bucket {
    return new Bucket(tx, root, sequence, undefined);
  }

  /** A bucket from the value of its element. @throws {CorruptionError} */
  static fromValue(tx: Tx, name: Uint8Array, value: Uint8Array): Bucket {
    const { root, sequence, inline } = decodeBucketHeader(value, (problem) =>
      tx.corrupt(`bucket ${latin1Of(name)}: ${problem}`),
    );
    return new Bucket(tx, root, sequence, inline);
  }

  /** Page of the tree's root, 0 while the bucket is inline. */
  get rootPage(): number {
    return this.#root;
  }

  get sequence(): bigint {
    return this.#sequence;
  }

  set sequence(value: bigint) {
    this.#tx.assertWritable();
    this.#materializedRoot();
    this.#sequence = value;
  }

  cursor(scan?: PageSource): Cursor {
    return new Cursor(this, scan);
  }

  /** The value of a key: a view; undefined when absent or a bucket. */
  get(key: Uint8Array): Uint8Array | undefined {
    const leaf = this.#leafElements(key);
    const index = leaf.lowerBound(key);
    if (!leaf.hasKeyAt(index, key) || leaf.isBucketAt(index)) return undefined;
    return leaf.valueAt(index);
  }

  /** Sets a key. Key and value belong to the transaction until it ends. @throws {BucketError} */
  put(key: Uint8Array, value: Uint8Array): void {
    this.#tx.assertWritable();
    if (key.length === 0) throw new BucketError("key required");
    if (key.length > keySizeMax) throw new BucketError("key too large");
    if (value.length > valueSizeMax) throw new BucketError("value too large");
    const leaf = this.#leafNode(key);
    const index = leaf.lowerBound(key);
    if (leaf.hasKeyAt(index, key) && leaf.isBucketAt(index)) throw new BucketError("incompatible value");
    leaf.put(key, value, 0);
  }

  /** Removes a key if it is there. @throws {BucketError} when it is a bucket. */
  delete(key: Uint8Array): void {
    this.#tx.assertWritable();
    const leaf = this.#leafElements(key);
    const index = leaf.lowerBound(key);
    if (!leaf.hasKeyAt(index, key)) return;
    if (leaf.isBucketAt(index)) throw new BucketError("incompatible value");
    this.#leafNode(key).delete(key);
  }

  /** The bucket of that name, or undefined. @throws {CorruptionError} */
  bucket(name: Uint8Array): Bucket | undefined {
    const id = latin1Of(name);
    const open = this.#buckets.get(id);
    if (open !== undefined) return open;
    const leaf = this.#leafElements(name);
    const index = leaf.lowerBound(name);
    if (!leaf.hasKeyAt(index, name) || !leaf.isBucketAt(index)) return undefined;
    const bucket = Bucket.fromValue(this.#tx, name, leaf.valueAt(index));
    if (this.#tx.writable) this.#buckets.set(id, bucket);
    return bucket;
  }

  /** Opens a bucket, creating it (empty) when it is not there. @throws {BucketError} when the name is an ordinary key. */
  createBucket(name: Uint8Array): Bucket {
    this.#tx.assertWritable();
    if (name.length === 0) throw new BucketError("bucket name required");
    const existing = this.bucket(name);
    if (existing !== undefined) return existing;
    if (this.get(name) !== undefined) throw new BucketError("incompatible value");
    const leaf = this.#leafNode(name);
    const value = encodeInlineBucket(0n, new Node(true, 0, undefined));
    leaf.put(name, value, bucketElement);
    const bucket = Bucket.fromValue(this.#tx, name, value);
    this.#buckets.set(latin1Of(name), bucket);
    return bucket;
  }

  /** Removes a bucket and its contents. Returns false if it does not exist. */
  deleteBucket(name: Uint8Array): boolean {
    this.#tx.assertWritable();
    const bucket = this.bucket(name);
    if (bucket === undefined) return false;
    bucket.#freeAll();
    this.#buckets.delete(latin1Of(name));
    this.#leafNode(name).delete(name);
    return true;
  }

  /**
   * Appends rows whose keys are greater than all keys of the bucket, building full pages straight from the source.
   *
   * @returns the appender. The bucket must receive no other write while it is in use.
   */
  appender(source: AppendSource): LeafAppender {
    this.#tx.assertWritable();
    return new LeafAppender(this.#tx, this, source);
  }

  // --- for the cursor ---

  rootElements(): Elements {
    return this.#rootNode ?? this.#inline ?? this.#tx.page(this.#root);
  }

  childElements(page: number, scan: PageSource | undefined): Elements {
    const node = this.#nodes.get(page);
    if (node !== undefined) return node;
    return scan === undefined ? this.#tx.page(page) : scan.page(page);
  }

  readAhead(wait: Wait, branch: Elements, from: number, to: number, isScan: boolean): void {
    const purpose = isScan ? "scan" : "lookup";
    for (let at = from; at < to && this.#tx.readAhead(wait, branch.childAt(at), purpose);) at++;
  }

  corrupt(elements: Elements, what: string): never {
    return this.#tx.corrupt(what, elements instanceof Page ? elements.id : undefined);
  }

  openScan(): PageSource | undefined {
    return this.#tx.openScan();
  }

  // --- for the appender ---

  /** The rightmost leaf as a node, with the path above it. */
  tailNode(): Node {
    let node = this.#materializedRoot();
    while (!node.isLeaf) node = this.#childNode(node, node.count - 1);
    return node;
  }

  /** Reads the rightmost leaf past the page cache if it is large and unchanged. @returns whether it is both. */
  borrowLargeTail(): boolean {
    for (let node = this.#materializedRoot(); !node.isLeaf; node = this.#childNode(node, node.count - 1)) {
      const id = node.pages[node.count - 1];
      if (this.#nodes.has(id) || this.#tx.countPages(id) * this.#tx.pageSize < largeRowBytes) continue;
      this.#tx.borrow(id);
      return this.#tx.page(id).isLeaf;
    }
    return false;
  }

  /** True when a row of this key and greater ones may be fed to an {@link appender}. */
  canAppend(key: Uint8Array): boolean {
    const tail = this.tailNode();
    // The parent still indexes an emptied leaf by its old first key, so smaller keys belong in an earlier leaf.
    const last = tail.count > 0 ? tail.keys[tail.count - 1] : tail.key;
    return last === undefined || (tail.parent === undefined && tail.count === 0) || Buffer.compare(last, key) < 0;
  }

  /** Returns the node's parent. Creates a new root if the node is the root and is about to get a sibling. */
  ensureParent(node: Node): Node {
    if (node.parent !== undefined) return node.parent;
    assert(node === this.#rootNode, "bucket: a node without parent is the root");
    const parent = new Node(false, 0, undefined);
    parent.children.push(node);
    node.parent = parent;
    this.#rootNode = parent;
    const key = node.key ?? node.keys[0];
    this.#release(node);
    node.page = this.#nextPlaceholder();
    node.key = key;
    this.#nodes.set(node.page, node);
    parent.putChild(key, key, node.page);
    return parent;
  }

  /** Adds a new rightmost leaf below `parent`. `key` is the first key that the leaf will hold. */
  addTail(parent: Node, key: Uint8Array): Node {
    const node = new Node(true, this.#nextPlaceholder(), parent);
    node.key = key;
    parent.children.push(node);
    parent.putChild(key, key, node.page);
    this.#nodes.set(node.page, node);
    return node;
  }

  /** Drops the node of a leaf that has been written to its final page. */
  replaceWithPage(node: Node, firstKey: Uint8Array, page: number): void {
    const parent = node.parent;
    assert(parent !== undefined, "bucket: a written leaf must have a parent");
    this.#nodes.delete(node.page);
    this.#release(node);
    parent.removeChild(node);
    parent.putChild(node.key ?? firstKey, firstKey, page);
  }

  /** Forgets an unmodified leaf node, so that the commit neither rewrites nor frees its page. */
  forgetCleanLeaf(node: Node, parent: Node): void {
    assert(node.page > 0, "bucket: a clean leaf must have a committed page");
    this.#nodes.delete(node.page);
    parent.removeChild(node);
  }

  // --- for sweeping and moving pages ---

  /** True for a page that the commit rewrites. */
  isTouched(page: number): boolean {
    return this.#nodes.has(page) || (this.#root === page && this.#rootNode !== undefined);
  }

  /** Materializes the page that these indexes lead to from the root. The commit relocates it and its ancestors. */
  touch(path: readonly number[]): Node {
    let node = this.#materializedRoot();
    for (const index of path) node = this.#childNode(node, index);
    return node;
  }

  /**
   * Frees the `pages` pages of a leaf that is not materialized, and removes it from its parent, which has other
   * children.
   */
  dropLeaf(path: readonly number[], pages: number): void {
    const parent = this.touch(path.slice(0, -1));
    const index = path[path.length - 1];
    this.#tx.free(parent.pages[index], pages);
    parent.delete(parent.keys[index]);
  }

  /** Like {@link touch}, for a leaf that is not materialized and whose remaining rows the caller has read into `node`. */
  replaceLeaf(path: readonly number[], node: Node): void {
    this.#attach(node, this.touch(path.slice(0, -1)), path[path.length - 1]);
  }

  // --- commit ---

  /** Merges nodes that lost elements. Yields between nodes. */
  *rebalance(): Steps<void> {
    const candidates = [...this.#nodes.values()];
    if (this.#rootNode !== undefined) candidates.push(this.#rootNode);
    yield* new Rebalancer(this.#tx, {
      nodes: this.#nodes,
      fillPercent: this.fillPercent,
      childNode: (parent, index) => this.#childNode(parent, index),
      release: (node) => this.#release(node),
    }).run(candidates);
    for (const bucket of this.#buckets.values()) yield* bucket.rebalance();
  }

  /** Turns all nodes into pages, sub-buckets first. Yields between nodes. */
  *spill(): Steps<void> {
    for (const [name, bucket] of this.#buckets) {
      if (isInlineable(bucket.#rootNode, this.#tx.pageSize)) bucket.#becomeInline();
      else yield* bucket.spill();
      const value = bucket.#headerValue();
      if (value === undefined) continue;
      const key = new Uint8Array(Buffer.from(name, "latin1"));
      (yield* reading(() => this.#leafNode(key))).put(key, value, bucketElement);
    }
    if (this.#rootNode === undefined) return;
    let root = this.#rootNode;
    yield* this.#spillNode(root);
    while (root.parent !== undefined) {
      root = root.parent;
      yield* this.#spillNode(root);
    }
    this.#rootNode = root;
    this.#root = root.page;
    this.#inline = undefined;
  }

  *#spillNode(node: Node): Steps<void> {
    // Spill in key order, so that a child's new first key cannot collide with the old key of a later sibling.
    node.children.sort((a, b) => compareKeys(a.keys[0], b.keys[0]));
    for (const child of node.children) yield* this.#spillNode(child);
    node.children = [];
    const tx = this.#tx;
    const ends = node.splitPoints(tx.pageSize, this.splitThreshold);
    const isCold = tx.isBorrowed(node.page) || node.runBytes >= largeRowBytes;
    this.#release(node);
    if (ends.length > 1 && node.parent === undefined) node.parent = new Node(false, 0, undefined);
    let from = 0;
    for (const to of ends) {
      const id = tx.writeRun(node.sizeOf(from, to), (bytes, page, overflow) =>
        node.write(bytes, 0, page, overflow, from, to),
      );
      if (isCold) tx.markCold(id);
      if (from === 0) node.page = id;
      if (node.parent !== undefined) {
        const firstKey = node.keys[from];
        node.parent.putChild(from === 0 ? (node.key ?? firstKey) : firstKey, firstKey, id);
      }
      from = to;
    }
    yield;
  }

  /** Bytes at which a page counts as full. */
  get splitThreshold(): number {
    return Math.floor(this.#tx.pageSize * Math.min(Math.max(this.fillPercent, 0.1), 1));
  }

  /** Frees the page that a node replaces. */
  #release(node: Node): void {
    if (node.page > 0) this.#tx.free(node.page, node.runBytes / this.#tx.pageSize);
    node.page = 0;
  }

  #nextPlaceholder(): number {
    return --this.#placeholder;
  }

  #becomeInline(): void {
    if (this.#rootNode !== undefined) this.#release(this.#rootNode);
    this.#root = 0;
  }

  /** The value of the element in the parent, or undefined when nothing was touched. */
  #headerValue(): Uint8Array | undefined {
    if (this.#rootNode === undefined) return undefined;
    if (this.#root === 0) return encodeInlineBucket(this.#sequence, this.#rootNode);
    return encodeBucketHeader(this.#root, this.#sequence);
  }

  #leafElements(key: Uint8Array): Elements {
    let elements = this.rootElements();
    for (let depth = 0; !elements.isLeaf; depth++) {
      if (depth >= treeDepthMax) this.corrupt(elements, "the tree is too deep");
      elements = this.childElements(elements.childAt(childIndexFor(elements, key)), undefined);
    }
    return elements;
  }

  #materializedRoot(): Node {
    if (this.#rootNode === undefined) {
      const page = this.#inline ?? this.#tx.page(this.#root);
      this.#rootNode = Node.of(page, undefined);
    }
    return this.#rootNode;
  }

  #leafNode(key: Uint8Array): Node {
    let node = this.#materializedRoot();
    for (let depth = 0; !node.isLeaf; depth++) {
      if (depth >= treeDepthMax) this.corrupt(node, "the tree is too deep");
      node = this.#childNode(node, childIndexFor(node, key));
    }
    return node;
  }

  #childNode(parent: Node, index: number): Node {
    const id = parent.pages[index];
    const cached = this.#nodes.get(id);
    if (cached !== undefined) {
      if (cached.parent !== parent) this.corrupt(parent, `page ${id} is referred to twice`);
      return cached;
    }
    const node = Node.of(this.#tx.page(id), parent);
    if (node.count === 0) this.corrupt(parent, `page ${id} below a branch is empty`);
    this.#attach(node, parent, index);
    return node;
  }

  #attach(node: Node, parent: Node, index: number): void {
    node.parent = parent;
    node.key = parent.keys[index];
    parent.children.push(node);
    this.#nodes.set(node.page, node);
  }

  #freeAll(): void {
    const cursor = this.cursor();
    for (let more = cursor.first(); more; more = cursor.next()) {
      const child = cursor.isBucket ? this.bucket(cursor.key) : undefined;
      if (child !== undefined) child.#freeAll();
    }
    this.#freeTree(this.#root, this.#rootNode, 0);
  }

  #freeTree(id: number, node: Node | undefined, depth: number): void {
    if (id === 0 && node === undefined) return;
    const elements: Elements = node ?? this.#tx.page(id);
    if (depth > treeDepthMax) this.corrupt(elements, "the tree is too deep");
    if (!elements.isLeaf) {
      for (let index = 0; index < elements.count; index++) {
        const child = elements.childAt(index);
        this.#freeTree(child, this.#nodes.get(child), depth + 1);
      }
    }
    if (node !== undefined) this.#release(node);
    else this.#tx.free(id);
  }
}
