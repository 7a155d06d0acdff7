/** Locates the first difference between two JSON values. */
import { show } from "./plan.ts";

export interface Mismatch {
  readonly path: readonly string[];
  readonly left: unknown;
  readonly right: unknown;
}

const shownCharactersMax = 600;

export function firstMismatch(left: unknown, right: unknown, path: readonly string[] = []): Mismatch | undefined {
  if (left === right) return undefined;
  if (!isObject(left) || !isObject(right)) return { path, left, right };
  for (const key of new Set([...Object.keys(left), ...Object.keys(right)])) {
    const mismatch = firstMismatch(left[key], right[key], [...path, key]);
    if (mismatch !== undefined) return mismatch;
  }
  return undefined;
}

export function describe({ path, left, right }: Mismatch, leftName: string, rightName: string): string {
  return `at ${show(path.join("."))}\n  ${leftName}: ${abridged(left)}\n  ${rightName}: ${abridged(right)}`;
}

export function abridged(value: unknown): string {
  const text = show(value);
  return text.length > shownCharactersMax ? `${text.slice(0, shownCharactersMax)}...` : text;
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null;
}
