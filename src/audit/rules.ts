/** Decides which requests are recorded. The first rule that matches applies; without one, {@link defaultClasses} do. */
import { compareBytes, isOpenEnded, prefixEnd } from "../base/bytes.ts";

export const auditClasses = ["admin", "auth", "denied", "snapshot", "write", "read", "watch", "status"] as const;
export type AuditClass = (typeof auditClasses)[number];

const defaultClasses: ReadonlySet<AuditClass> = new Set(["admin", "auth", "denied", "snapshot", "write"]);

/** Shorter than a recorded key, so that cutting a key cannot change which prefixes it matches. */
export const prefixBytesMax = 256;

/** A request matches if it satisfies every condition that is defined. */
export interface AuditRule {
  readonly record: boolean;
  readonly users?: readonly string[] | undefined;
  readonly certificates?: readonly string[] | undefined;
  readonly classes?: readonly AuditClass[] | undefined;
  readonly methods?: readonly string[] | undefined;
  readonly prefixes?: readonly KeyPrefix[] | undefined;
}

/** A key, or with `rangeEnd` a range as in etcd's requests. */
export interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd?: Uint8Array;
}

export interface KeyPrefix {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
}

/** @param text - not empty. UTF-8 has no byte 0xff, so the range has an end. */
export function keyPrefix(text: string): KeyPrefix {
  const start = Buffer.from(text);
  return { start, end: prefixEnd(start) };
}

/** The rules that apply to one identity. */
export class Selector {
  readonly #rules: readonly AuditRule[];

  constructor(rules: readonly AuditRule[], user: string | undefined, certificate: string | undefined) {
    this.#rules = rules.filter((rule) => allows(rule.users, user) && allows(rule.certificates, certificate));
  }

  /** @param range - undefined for a request without keys, which no rule with prefixes matches. */
  selects(auditClass: AuditClass, method: string, range: KeyRange | undefined): boolean {
    for (const rule of this.#rules) {
      if (!allows(rule.classes, auditClass) || !allows(rule.methods, method)) continue;
      if (rule.prefixes === undefined) return rule.record;
      if (range === undefined) continue;
      // A range that is partly below a prefix is recorded by a rule for that prefix, but is not excluded by one.
      for (const prefix of rule.prefixes) {
        if (rule.record ? overlaps(range, prefix) : isWithin(range, prefix)) return rule.record;
      }
    }
    return defaultClasses.has(auditClass);
  }

  /** False if {@link selects} is false for all keys. */
  maySelect(auditClass: AuditClass, method: string): boolean {
    for (const rule of this.#rules) {
      if (!allows(rule.classes, auditClass) || !allows(rule.methods, method)) continue;
      if (rule.record || rule.prefixes === undefined) return rule.record;
    }
    return defaultClasses.has(auditClass);
  }
}

function allows(condition: readonly string[] | undefined, value: string | undefined): boolean {
  return condition === undefined || (value !== undefined && condition.includes(value));
}

function overlaps({ key, rangeEnd }: KeyRange, { start, end }: KeyPrefix): boolean {
  if (compareBytes(key, end) >= 0) return false;
  if (rangeEnd === undefined || rangeEnd.length === 0) return compareBytes(key, start) >= 0;
  return isOpenEnded(rangeEnd) || compareBytes(rangeEnd, start) > 0;
}

function isWithin({ key, rangeEnd }: KeyRange, { start, end }: KeyPrefix): boolean {
  if (compareBytes(key, start) < 0 || compareBytes(key, end) >= 0) return false;
  if (rangeEnd === undefined || rangeEnd.length === 0) return true;
  return !isOpenEnded(rangeEnd) && compareBytes(rangeEnd, end) <= 0;
}
