/** One line of the first paragraph of `txn`: `target("key") op "value"`, such as `mod("k") > "0"`. */
import {
  Compare,
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
} from "../../wire/gen/etcdserverpb/rpc.ts";
import { oddCharacterHint } from "../../base/odd-characters.ts";
import { CommandFailure, ExitCode } from "../shared/failure.ts";
import { parseInt64 } from "../shared/go-number.ts";
import { quoteBytes } from "../../base/quote.ts";
import { unquotePrefix } from "../shared/go-quote.ts";

const results: Readonly<Record<string, CompareResult>> = {
  "=": CompareResult.EQUAL,
  "!=": CompareResult.NOT_EQUAL,
  ">": CompareResult.GREATER,
  "<": CompareResult.LESS,
};

const targets: Readonly<Record<string, "version" | "createRevision" | "modRevision" | "value" | "lease">> = {
  ver: "version",
  version: "version",
  c: "createRevision",
  create: "createRevision",
  m: "modRevision",
  mod: "modRevision",
  val: "value",
  value: "value",
  lease: "lease",
};

const targetNumbers = {
  version: CompareTarget.VERSION,
  createRevision: CompareTarget.CREATE,
  modRevision: CompareTarget.MOD,
  value: CompareTarget.VALUE,
  lease: CompareTarget.LEASE,
};

/** @throws {CommandFailure} with etcdctl's text, exit code 3. */
export function parseComparison(line: string): Compare {
  const open = line.indexOf("(");
  if (open < 0) throw malformed(line, "");
  const target = line.slice(0, open);
  const { key, operator, value } = scan(line.slice(open + 1));
  if (value === undefined) {
    const found = `${target}(${quoteBytes(key ?? noBytes)}) ${operator ?? ""} ""`;
    throw malformed(line, `; got ${found}`);
  }
  const property = Object.hasOwn(targets, target) ? targets[target] : undefined;
  if (property === undefined) throw malformed(line, ` (unknown target ${target})`);
  const result = Object.hasOwn(results, operator ?? "") ? results[operator ?? ""] : undefined;
  const compared = property === "value" ? value : numberOf(line, value, property === "lease" ? 16 : 10);
  // Upstream panics here, with exit code 2. Keep that code, but report the problem.
  if (result === undefined) throw unsupported(line, `unknown operator ${operator}`);
  return {
    ...Compare.create(),
    key: key ?? noBytes,
    result,
    target: targetNumbers[property],
    [property]: compared,
  };
}

const noBytes = new Uint8Array(0);

interface Parts {
  readonly key?: Uint8Array;
  readonly operator?: string;
  readonly value?: Uint8Array;
}

/**
 * Parses as much as possible of `"key") op "value"`, the text after the opening parenthesis. The rest of the line is
 * ignored.
 */
function scan(text: string): Parts {
  const start = skipBlanks(text, 0);
  const key = unquotePrefix(text.slice(start));
  if (key === undefined) return {};
  const afterKey = start + key.length;
  const gap = /^\)[ \t]+/.exec(text.slice(afterKey))?.[0];
  if (gap === undefined) return { key: key.value };
  const operator = /^\S+/.exec(text.slice(afterKey + gap.length))?.[0];
  if (operator === undefined) return { key: key.value };
  const afterOperator = afterKey + gap.length + operator.length;
  const value = unquotePrefix(text.slice(skipBlanks(text, afterOperator)));
  return value === undefined ? { key: key.value, operator } : { key: key.value, operator, value: value.value };
}

function skipBlanks(text: string, from: number): number {
  let index = from;
  while (text[index] === " " || text[index] === "\t") index++;
  return index;
}

/** Lease IDs are hexadecimal, as everywhere in etcdctl. */
function numberOf(line: string, value: Uint8Array, base: 10 | 16): bigint {
  try {
    return parseInt64(Buffer.from(value).toString("utf8"), base);
  } catch (error) {
    throw new CommandFailure(ExitCode.InvalidInput, `invalid txn compare request: ${line}`, { cause: error });
  }
}

function malformed(line: string, detail: string): CommandFailure {
  return new CommandFailure(ExitCode.InvalidInput, `malformed comparison: ${line}${detail}${oddCharacterHint(line)}`);
}

function unsupported(line: string, reason: string): CommandFailure {
  return new CommandFailure(ExitCode.BadConnection, `malformed comparison: ${line} (${reason})`);
}
