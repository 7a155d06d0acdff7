/**
 * Reports the code of the apply path that no run reached. The members run a bundle with a source map and write V8's
 * block coverage when they exit; so they are stopped gracefully where a plan kills them.
 */
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { SourceMap, type SourceMapPayload } from "node:module";
import { join, relative, resolve } from "node:path";
import { bundleServer } from "../support/bundle-server.ts";
import { removeFolder, temporaryFolder } from "../support/process.ts";
import type { Instrumented } from "./deployment.ts";
import { reasonNotReached } from "./unreachable.ts";

const measured = /^src\/(server\/apply\/|mvcc\/(txn|compare|write-txn)|auth\/(?!tokens|simple-tokens|auth-rows))/;

interface Block {
  readonly startOffset: number;
  readonly endOffset: number;
  readonly count: number;
}

interface ProcessCoverage {
  readonly result: readonly { url: string; functions: readonly { ranges: readonly Block[] }[] }[];
}

/** A block that did not run. */
interface Gap {
  readonly file: string;
  readonly line: number;
  /** The first line, with `»` before the first token that did not run. */
  readonly code: string;
  /** The line that declares the enclosing function or class member. */
  readonly owner: string;
}

export class Coverage {
  readonly instrumented: Instrumented;
  readonly #folder = temporaryFolder();
  readonly #bundle = join(this.#folder, "etcd.cjs");
  readonly #output = join(this.#folder, "coverage");
  readonly #text: string;
  /** For each character of the bundle, whether any process ran it. */
  readonly #isReached: Uint8Array;

  constructor() {
    const command = bundleServer("src/cli/etcd/main.ts", this.#folder);
    this.instrumented = { command, env: { NODE_V8_COVERAGE: this.#output } };
    this.#text = withShortSteps(readFileSync(this.#bundle, "utf8"));
    writeFileSync(this.#bundle, this.#text);
    this.#isReached = new Uint8Array(this.#text.length);
  }

  /** Adds and deletes the files that exited members have written. */
  collect(): void {
    for (const name of readdirSync(this.#folder).includes("coverage") ? readdirSync(this.#output) : []) {
      const { result } = JSON.parse(readFileSync(join(this.#output, name), "utf8")) as ProcessCoverage;
      rmSync(join(this.#output, name));
      const functions = result.find(({ url }) => url.endsWith("/etcd.cjs"))?.functions ?? [];
      const ran = new Uint8Array(this.#text.length);
      // An inner block overrides the count of the blocks around it.
      const blocks = functions.flatMap(({ ranges }) => ranges);
      blocks.sort((a, b) => a.startOffset - b.startOffset || b.endOffset - a.endOffset);
      for (const { startOffset, endOffset, count } of blocks) ran.fill(Math.min(count, 1), startOffset, endOffset);
      for (let at = 0; at < ran.length; at++) this.#isReached[at] |= ran[at];
    }
  }

  /** Prints the gaps, grouped by the reason for which no client reaches them. Returns the number without a reason. */
  report(): number {
    const byReason = new Map<string | undefined, Gap[]>();
    for (const gap of this.#gaps()) {
      const reason = reasonNotReached(gap.file, gap.owner, gap.code);
      byReason.set(reason, [...(byReason.get(reason) ?? []), gap]);
    }
    const unexplained = byReason.get(undefined) ?? [];
    byReason.delete(undefined);
    for (const [reason, gaps] of [...byReason, ["NOT REACHED, without a known reason", unexplained] as const]) {
      console.log(`\n${reason}: ${gaps.length}`);
      for (const { file, line, code } of gaps) console.log(`  ${file}:${line}  ${code}`);
    }
    return unexplained.length;
  }

  close(): void {
    removeFolder(this.#folder);
  }

  #gaps(): Gap[] {
    const map = new SourceMap(JSON.parse(readFileSync(`${this.#bundle}.map`, "utf8")) as SourceMapPayload);
    const gaps: Gap[] = [];
    let lineStart = 0;
    let isInGap = false;
    for (const [line, text] of this.#text.split("\n").entries()) {
      // Words only: V8 counts the brace after a `return` as not run.
      for (const { index } of text.matchAll(/[\w#"]+/g)) {
        const wasInGap = isInGap;
        isInGap = this.#isReached[lineStart + index] === 0;
        if (!isInGap || wasInGap) continue;
        const entry = map.findEntry(line, index);
        if (!("originalSource" in entry)) continue;
        const file = relative(".", resolve(this.#folder, entry.originalSource));
        if (measured.test(file)) gaps.push(gapAt(file, entry.originalLine, entry.originalColumn));
      }
      lineStart += text.length + 1;
      // Every unused function is a gap of its own.
      if (/^ {0,4}}/.test(text)) isInGap = false;
    }
    return gaps;
  }
}

/** Makes small requests pause between steps, as large ones do. The length is unchanged, so the source map stays valid. */
function withShortSteps(bundle: string): string {
  const usual = /(constructor\(unitsPerStep\d* = )512/;
  if (!usual.test(bundle)) throw new Error("the default step size of WorkMeter was not found in the bundle");
  return bundle.replace(usual, "$1  8");
}

function gapAt(file: string, line: number, column: number): Gap {
  const lines = readFileSync(file, "utf8").split("\n");
  const declaration = /^(export |function|const )|^ {2}(?! |(if|for|while|switch|return|const|let) )[*#\w ]+\(.*[{(]$/;
  const owner = lines.slice(0, line + 1).findLast((text) => declaration.test(text)) ?? "";
  return {
    file,
    line: line + 1,
    code: `${lines[line].slice(0, column).trimStart()}»${lines[line].slice(column)}`,
    owner,
  };
}
