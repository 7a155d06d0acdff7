/** Recognizes valid audit rules that cannot match what they appear to name. */
import { type AuditedMethod, auditedMethod } from "../../audit/methods.ts";
import type { AuditClass, AuditRule, KeyPrefix } from "../../audit/rules.ts";
import { compareBytes } from "../../base/bytes.ts";
import { type Mistake, mistake, placeholderPattern } from "../../base/prefix-mistakes.ts";

const classesWithKeys: readonly AuditClass[] = ["read", "write", "watch", "denied"];
/** For the methods whose class depends on the request. */
const secondClasses: Partial<Record<string, AuditClass>> = {
  Txn: "read",
  Put: "read",
  DeleteRange: "read",
  Alarm: "status",
};

/** For an item of `users` or `certificates`. */
export function nameMistake(text: string): Mistake | undefined {
  const cause = "is compared with the name alone, not with a certificate's subject";
  const commonName = /(?:^|[\s,/=:;+])(?:CN|commonName)\s*[=:](.+?)(?:[,/;+]\s*\w+\s*=|$)/i.exec(text)?.[1];
  if (commonName !== undefined) return mistake(cause, [commonName.trim().replace(/^"(.*)"$/, "$1")]);
  if (/^\/?(?:O|OU|C|L|ST|DC|UID|emailAddress|subject|serial)\s*=|^(?:DNS|URI|IP):/i.test(text)) {
    return mistake(cause, [], "write the common name");
  }
  if (/\.(?:crt|pem|cer)$|^(?:[\da-f]{2}:){7,}/i.test(text)) {
    return mistake("is compared with a name, not with a file or a fingerprint", [], "write the common name");
  }
  if (placeholderPattern.test(text)) return mistake("has a variable, which is not expanded", []);
  if (/^[!^]|\?|\.\+|\[.+\]/.test(text)) return mistake("is matched literally, not as a pattern", [], "list each name");
  const quoted = /^(["'`])(.*)\1$/.exec(text)?.[2];
  if (quoted !== undefined) return mistake("includes the quotes around it", [quoted]);
  // A name with spaces, such as "Example Corp, Inc.", may have a comma.
  const items = text.split(/[,;|]/).map((item) => item.trim());
  const isList = items.length > 1 && items.every((item) => !/\s|\.$/.test(item));
  return isList ? mistake("is one name, not a list", items) : undefined;
}

/** Why a rule decides no request, and what to change. */
export function ineffectiveReason(rule: AuditRule, earlier: readonly AuditRule[]): string | undefined {
  const { classes, prefixes } = rule;
  const named = rule.methods?.map(auditedMethod);
  const methods = named?.filter((method) => classes?.some((each) => canHaveClass(method, each)) ?? true);
  if (named !== undefined && methods?.length === 0) {
    return `${named[0].name} is in the class ${named[0].auditClass}, and all conditions must match: write separate rules`;
  }
  const hasKeys =
    (classes?.some((each) => classesWithKeys.includes(each)) ?? true) &&
    (methods?.some(({ name, operation }) => name === "Txn" || operation !== undefined) ?? true);
  if (prefixes !== undefined && !hasKeys) return "these requests have no keys: remove prefixes";
  const position = earlier.findIndex((other) => covers(other, rule));
  if (position < 0 || earlier[position].record === rule.record) return undefined;
  return `rule ${position + 1} matches first: move this rule before it`;
}

function canHaveClass({ name, auditClass }: AuditedMethod, wanted: AuditClass): boolean {
  return wanted === "denied" || wanted === auditClass || wanted === secondClasses[name];
}

function covers(outer: AuditRule, inner: AuditRule): boolean {
  const isBelow = ({ start, end }: KeyPrefix): boolean =>
    outer.prefixes?.some((each) => compareBytes(each.start, start) <= 0 && compareBytes(end, each.end) <= 0) === true;
  const coversNames = (["users", "certificates", "classes", "methods"] as const).every((key) => {
    const names: readonly string[] | undefined = outer[key];
    return names === undefined || inner[key]?.every((name) => names.includes(name)) === true;
  });
  return coversNames && (outer.prefixes === undefined || inner.prefixes?.every(isBelow) === true);
}
