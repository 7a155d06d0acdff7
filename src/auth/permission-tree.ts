/**
 * Decides whether an inverted range, whose end is before its key, is permitted. Such a range holds no keys, but it decides
 * whether the transaction around it is applied, so the result must be upstream's.
 *
 * Upstream permits it if the search of its interval tree reaches a permission that holds the key. The search assumes a valid
 * range and skips subtrees, so the result depends on the shape of the tree. This is therefore the same red-black tree (Cormen et
 * al., chapter 13), filled in the same order. Intervals are ordered by their start and, since etcd 3.7, then by their end.
 * Source: etcd pkg/adt/interval_tree.go.
 */
import { compareBytes } from "../base/bytes.ts";

/** `[start, end)`. An empty bound is greater than every key. */
export interface Bounds {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
}

type Side = "left" | "right";

interface TreeNode extends Bounds {
  left: TreeNode | undefined;
  right: TreeNode | undefined;
  isRed: boolean;
  /** The greatest end in the subtree. */
  maxEnd: Uint8Array;
}

export class PermissionTree {
  readonly ordersByEnd: boolean;
  #root: TreeNode | undefined;

  constructor(ordersByEnd: boolean) {
    this.ordersByEnd = ordersByEnd;
  }

  insert(bounds: Bounds): void {
    this.#root = this.#insert(this.#root, bounds);
    this.#root.isRed = false;
  }

  /** @param rangeEnd - before `key`. */
  permitsInverted(key: Uint8Array, rangeEnd: Uint8Array): boolean {
    const search = (node: TreeNode | undefined): boolean => {
      if (node === undefined) return false;
      if (compare(key, node.start) < 0) return search(node.left);
      if (compare(key, node.end) < 0) return true;
      const isSkipped = compare(node.maxEnd, key) <= 0 || compare(node.start, rangeEnd) >= 0;
      return !isSkipped && (search(node.left) || search(node.right));
    };
    return search(this.#root);
  }

  #insert(node: TreeNode | undefined, bounds: Bounds): TreeNode {
    const { start, end } = bounds;
    if (node === undefined) return { start, end, left: undefined, right: undefined, isRed: true, maxEnd: end };
    const order = compare(start, node.start) || (this.ordersByEnd ? compare(end, node.end) : 0);
    const side = order < 0 ? "left" : "right";
    const child = this.#insert(node[side], bounds);
    node[side] = child;
    return rebalance(withMaxEnd(node), side, child);
  }
}

/** Resolves a red child that has a red child. @returns the root of the subtree. */
function rebalance(node: TreeNode, side: Side, child: TreeNode): TreeNode {
  const other = opposite(side);
  const isInnerRed = child[other]?.isRed === true;
  if (!child.isRed || !(isInnerRed || child[side]?.isRed === true)) return node;
  const sibling = node[other];
  node.isRed = true;
  if (sibling?.isRed === true) {
    child.isRed = sibling.isRed = false;
    return node;
  }
  if (isInnerRed) node[side] = rotate(child, other);
  const root = rotate(node, side);
  root.isRed = false;
  return root;
}

/** Makes the child on `side` the root of the subtree. */
function rotate(node: TreeNode, side: Side): TreeNode {
  const child = node[side]!;
  node[side] = child[opposite(side)];
  child[opposite(side)] = withMaxEnd(node);
  return withMaxEnd(child);
}

function withMaxEnd(node: TreeNode): TreeNode {
  node.maxEnd = node.end;
  for (const child of [node.left, node.right]) {
    if (child !== undefined && compare(child.maxEnd, node.maxEnd) > 0) node.maxEnd = child.maxEnd;
  }
  return node;
}

function opposite(side: Side): Side {
  return side === "left" ? "right" : "left";
}

function compare(a: Uint8Array, b: Uint8Array): number {
  if (a.length === 0 || b.length === 0) return Number(a.length === 0) - Number(b.length === 0);
  return compareBytes(a, b);
}
