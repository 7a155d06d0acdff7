/** Merges the nodes of a bucket that lost elements with their siblings, before a commit. See etcd-io/bbolt node.rebalance. */
import { assert } from "../../base/assert.ts";
import type { Steps } from "../../base/steps.ts";
import { reading, type Wait, withReadAhead } from "../../base/waits.ts";
import { needSeparateLeaves, type Node } from "./node.ts";
import { childIndexFor } from "./page.ts";
import type { Tx } from "./tx.ts";

const siblingsAheadMax = 512;

/** The part of a bucket that a write transaction has touched. */
export interface TouchedTree {
  /** The nodes below the root, by the page that their parent refers to. */
  readonly nodes: Map<number, Node>;
  readonly fillPercent: number;
  childNode(parent: Node, index: number): Node;
  /** Frees the page that a node replaces. */
  release(node: Node): void;
}

export class Rebalancer {
  readonly #tx: Tx;
  readonly #tree: TouchedTree;

  constructor(tx: Tx, tree: TouchedTree) {
    this.#tx = tx;
    this.#tree = tree;
  }

  *run(candidates: readonly Node[]): Steps<void> {
    for (const [at, node] of candidates.entries()) {
      if (node.unbalanced) yield* this.#rebalanceNode(node, (wait) => this.#readSiblingsAhead(wait, candidates, at));
      yield;
    }
  }

  #readSiblingsAhead(wait: Wait, nodes: readonly Node[], from: number): void {
    for (const node of nodes.slice(from, from + siblingsAheadMax)) {
      const { parent } = node;
      if (!node.unbalanced || node.count === 0 || parent === undefined || parent.count < 2 || !this.#isSmall(node))
        continue;
      const sibling = siblingOf(parent, childIndexFor(parent, node.key ?? node.keys[0]));
      if (!this.#tree.nodes.has(sibling) && !this.#tx.readAhead(wait, sibling, "deletion")) return;
    }
  }

  #isSmall(node: Node): boolean {
    const sizeMin = Math.floor(Math.floor(this.#tx.pageSize * this.#tree.fillPercent) / 2);
    return node.count <= (node.isLeaf ? 1 : 2) || node.sizeOf() <= sizeMin;
  }

  *#rebalanceNode(node: Node, readAhead: (wait: Wait) => void): Steps<void> {
    let next: Node | undefined = node;
    while (next?.unbalanced === true) {
      const current: Node = next;
      next = yield* reading(() => withReadAhead(() => this.#mergeIfSmall(current), readAhead));
      current.unbalanced = false;
    }
  }

  /** Can be repeated after it had to wait for a page. @returns the parent when it lost an element and must be rebalanced. */
  #mergeIfSmall(node: Node): Node | undefined {
    if (!this.#isSmall(node)) return undefined;
    const parent = node.parent;
    if (parent === undefined) {
      this.#collapseRoot(node);
      return undefined;
    }
    if (node.count === 0) {
      this.#drop(node, parent);
      return parent;
    }
    // An only child cannot merge. bbolt panics here; quorate tolerates such a file.
    if (parent.count < 2) return undefined;
    const index = childIndexFor(parent, node.key ?? node.keys[0]);
    const sibling = siblingOf(parent, index);
    // Do not move a large row.
    if (node.isLeaf && needSeparateLeaves(node.sizeOf(), this.#sizeOfLeaf(sibling))) return undefined;
    if (node.isLeaf && !this.#tree.nodes.has(sibling)) this.#tx.borrow(sibling);
    const left = index === 0 ? node : this.#tree.childNode(parent, index - 1);
    const right = index === 0 ? this.#tree.childNode(parent, 1) : node;
    left.absorb(right);
    this.#drop(right, parent);
    return parent;
  }

  /** The size of a leaf, without reading all of it. */
  #sizeOfLeaf(page: number): number {
    return this.#tree.nodes.get(page)?.sizeOf() ?? this.#tx.countPages(page) * this.#tx.pageSize;
  }

  /** A root branch with one child is replaced by the child. */
  #collapseRoot(root: Node): void {
    if (root.isLeaf) return;
    // A root branch that lost all its children becomes an empty leaf.
    if (root.count === 0) {
      root.isLeaf = true;
      return;
    }
    if (root.count > 1) return;
    const child = this.#tree.childNode(root, 0);
    root.takeOver(child);
    this.#tree.nodes.delete(child.page);
    this.#tree.release(child);
    child.unbalanced = false;
    // The new root may itself be a branch with one child.
    this.#collapseRoot(root);
  }

  #drop(node: Node, parent: Node): void {
    const key = node.key ?? node.keys[0];
    assert(parent.delete(key), "bucket: the parent must contain its child");
    parent.removeChild(node);
    this.#tree.nodes.delete(node.page);
    this.#tree.release(node);
    node.unbalanced = false;
  }
}

/** The page with which the child at `index` merges. */
function siblingOf(parent: Node, index: number): number {
  return parent.pages[index === 0 ? 1 : index - 1];
}
