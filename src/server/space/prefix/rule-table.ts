/** Finds the quotas that apply to a key. Prefixes are latin1 strings here, one character for each byte. */
import { asBuffer } from "../../../base/bytes.ts";
import type { QuotaRule } from "../../contract/prefix-quotas.ts";

/** Children whose names agree in this many bytes count as one, which bounds the memory for a name. */
const CHILD_NAME_BYTES_MAX = 256;
const SEPARATOR = 0x2f;

/** A prefix with a limit: a rule's own prefix, or one of its children. */
export interface Scope {
  readonly prefix: string;
  /** Not empty. */
  readonly rules: readonly QuotaRule[];
}

export class RuleTable {
  readonly #byPrefix = new Map<string, { readonly whole: QuotaRule[]; readonly perChild: QuotaRule[] }>();
  /** The distinct lengths of the prefixes, ascending. */
  readonly #lengths: readonly number[];

  constructor(rules: readonly QuotaRule[]) {
    for (const rule of rules) {
      const prefix = prefixText(rule.prefix);
      const entry = this.#byPrefix.get(prefix) ?? { whole: [], perChild: [] };
      (rule.isPerChild ? entry.perChild : entry.whole).push(rule);
      this.#byPrefix.set(prefix, entry);
    }
    this.#lengths = [...new Set(rules.map(({ prefix }) => prefix.length))].sort((a, b) => a - b);
  }

  /** @returns each prefix at most once. */
  scopesOf(key: Uint8Array): Scope[] {
    const scopes: Scope[] = [];
    const head = prefixText(key, this.#lengths.at(-1) ?? 0);
    for (const length of this.#lengths) {
      if (length > head.length) break;
      const prefix = head.slice(0, length);
      const entry = this.#byPrefix.get(prefix);
      if (entry === undefined) continue;
      if (entry.whole.length > 0) addScope(scopes, prefix, entry.whole);
      const end = entry.perChild.length > 0 ? childEnd(key, length) : undefined;
      if (end !== undefined) addScope(scopes, prefixText(key, end), entry.perChild);
    }
    return scopes;
  }
}

/** A child of one rule may be the prefix of another. */
function addScope(scopes: Scope[], prefix: string, rules: readonly QuotaRule[]): void {
  const at = scopes.findIndex((scope) => scope.prefix === prefix);
  if (at < 0) scopes.push({ prefix, rules });
  else scopes[at] = { prefix, rules: [...scopes[at].rules, ...rules] };
}

/** The length of the child that contains the key, including its slash; undefined if no slash follows the parent. */
export function childEnd(key: Uint8Array, parentLength: number): number | undefined {
  const endMax = parentLength + CHILD_NAME_BYTES_MAX;
  for (let at = parentLength; at < Math.min(key.length, endMax); at++) if (key[at] === SEPARATOR) return at + 1;
  return key.length >= endMax ? endMax : undefined;
}

export function prefixText(key: Uint8Array, length: number = key.length): string {
  return asBuffer(key).toString("latin1", 0, length);
}

export function prefixBytes(prefix: string): Uint8Array {
  return Buffer.from(prefix, "latin1");
}
