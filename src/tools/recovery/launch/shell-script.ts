/**
 * Follows the variables of a shell script to each of its commands. Nothing is executed, so a variable that a branch, a
 * loop, a function or a command's output may have changed becomes unresolved.
 */
import { normalize } from "node:path";
import { messageOf } from "../../../base/errors.ts";
import { displayed, type Launch, unknownVariables, unresolved, type Variables } from "./launch.ts";
import { expandFields, expandValue, fieldSeparator, type Token, tokenize } from "./shell-words.ts";

export interface Script {
  /** Without the builtins that only change variables. */
  readonly commands: readonly Launch[];
  /** At the end of the script. */
  readonly variables: Readonly<Variables>;
}

/** Reads the file of a `.` command. @throws {Error} if it cannot be read or located. */
export type ReadSource = (path: string, hasChangedDirectory: boolean) => string;

/** Scripts may source each other. */
const sourcedFilesMax = 32;
const assignmentPattern = /^([A-Za-z_]\w*)(\[[^\]]*\])?(\+?)=(.*)$/s;
const declarations = new Set(["export", "readonly", "declare", "typeset", "local"]);
const readers = new Set(["read", "readarray", "mapfile", "getopts", "for", "select"]);
const openers = new Set(["if", "while", "until", "for", "select", "case", "{"]);
const closers = new Set(["fi", "done", "esac", "}"]);

/** @throws {Error} for an unterminated quote. */
export function parseShellScript(text: string, inherited: Readonly<Variables>, readSource: ReadSource): Script {
  const reader = new ScriptReader(inherited, readSource);
  reader.read(text);
  return { commands: reader.commands, variables: reader.variables };
}

/** Commands that may not run. `list` is the rest of a line after `&&` or `||`. */
interface Block {
  readonly kind: string;
  readonly isFunction: boolean;
  readonly assigned: Set<string>;
  /** The file whose existence alone decides whether the block runs; null after `else` or `elif`. */
  guard?: string | null;
}

/** A command such as `[ -f FILE ]`. */
interface FileTest {
  readonly path: string;
  readonly isNegated: boolean;
  readonly block: Block | undefined;
}

/** A word, and for `NAME=(...)` the words in parentheses. */
interface Word {
  readonly text: string;
  readonly elements?: readonly string[];
}

class ScriptReader {
  readonly commands: Launch[] = [];
  readonly variables: Variables;
  readonly #readSource: ReadSource;
  readonly #blocks: Block[] = [];
  /** A later call may change these at any time. */
  readonly #setByFunctions = new Set<string>();
  /** The last command, if it tests a file. */
  #test: FileTest | undefined;
  #isNegationNext = false;
  #isFunctionNext = false;
  #hasChangedDirectory = false;
  #sourcedFiles = 0;

  constructor(inherited: Readonly<Variables>, readSource: ReadSource) {
    this.variables = { ...inherited };
    this.#readSource = readSource;
  }

  read(text: string): void {
    const tokens: Token[] = [...tokenize(text), { kind: "operator", text: ";" }];
    const depth = this.#blocks.length;
    let words: Word[] = [];
    for (let at = 0; at < tokens.length; at++) {
      const { kind, text } = tokens[at];
      if (kind === "word" && text.endsWith("=") && tokens[at + 1].text === "(") {
        const elements: string[] = [];
        for (at += 2; at < tokens.length - 1 && tokens[at].text !== ")"; at++)
          if (tokens[at].kind === "word") elements.push(tokens[at].text);
        words.push({ text, elements });
      } else if (kind === "word") {
        if (words.length > 0 || !this.#keyword(text)) words.push({ text });
        if (words.length === 2 && words[0].text === "function") [words, this.#isFunctionNext] = [[], true];
      } else if (text === "(" && tokens[at + 1].text === ")") {
        [words, this.#isFunctionNext] = [[], true];
        at++;
      } else {
        // A line that ends in `&&` continues.
        if (text === "\n" && /^(&&|\|\|?|\n)$/.test(tokens[at - 1]?.text ?? "")) continue;
        const isSubshell = text === "|" || text === "&" || this.#blocks.at(-1)?.kind === "|";
        if (isSubshell) this.#open("list");
        this.#command(words);
        words = [];
        this.#operator(text, depth);
      }
    }
  }

  /** @returns whether the word is consumed. */
  #keyword(word: string): boolean {
    const block = this.#blocks.at(-1);
    if (word === "!") this.#isNegationNext = true;
    if (block?.kind === "if" && (word === "else" || word === "elif")) block.guard = null;
    if (block?.kind === "if" && word === "then" && block.guard !== null && this.#test?.block === block)
      this.#guard(false);
    if (openers.has(word) || closers.has(word)) this.#test = undefined;
    if (openers.has(word)) this.#open(word);
    else if (closers.has(word)) this.#close();
    else if (word === "else" || word === "elif") this.#endBranch();
    else return ["then", "do", "!"].includes(word);
    return !["for", "select", "case"].includes(word);
  }

  /** @param depth - the blocks that enclose this file. */
  #operator(operator: string, depth: number): void {
    if (operator === "(") return this.#open("(");
    if (operator === "&&") return this.#openList(false);
    while (this.#blocks.length > depth && ["list", "|"].includes(this.#blocks.at(-1)!.kind)) this.#close();
    if (operator === "||") this.#openList(true);
    else if (operator === "|") this.#open("|");
    else if (operator === ")" && this.#blocks.at(-1)?.kind === "(") this.#close();
    else if (/^;./.test(operator)) this.#endBranch();
  }

  #openList(runsOnFailure: boolean): void {
    this.#open("list");
    this.#guard(runsOnFailure);
  }

  #guard(runsOnFailure: boolean): void {
    if (this.#test?.isNegated === runsOnFailure) this.#blocks.at(-1)!.guard = this.#test.path;
  }

  #open(kind: string): void {
    const isFunction = this.#isFunctionNext || this.#blocks.at(-1)?.isFunction === true;
    this.#blocks.push({ kind, isFunction, assigned: new Set() });
    this.#isFunctionNext = false;
  }

  #endBranch(): void {
    for (const name of this.#blocks.at(-1)?.assigned ?? []) this.variables[name] = conditional(name, this.variables);
  }

  #close(): void {
    this.#endBranch();
    const closed = this.#blocks.pop();
    for (const name of closed?.assigned ?? []) this.#blocks.at(-1)?.assigned.add(name);
  }

  #set(changes: Readonly<Variables>): void {
    const block = this.#blocks.at(-1);
    for (const [name, value] of Object.entries(changes)) {
      block?.assigned.add(name);
      if (block?.isFunction === true) this.#setByFunctions.add(name);
      this.variables[name] = this.#setByFunctions.has(name) ? conditional(name, changes) : value;
    }
  }

  #command(words: readonly Word[]): void {
    if (words.length === 0) return;
    const isNegated = this.#isNegationNext;
    [this.#test, this.#isNegationNext] = [undefined, false];
    for (const { text } of words)
      for (const [whole, name] of text.matchAll(/\$\{(\w+):?=[^}]*\}/g)) this.#set({ [name]: unresolved(whole) });
    const start = words.findIndex(({ text }) => !assignmentPattern.test(text));
    const own: Variables = {};
    for (const word of start < 0 ? words : words.slice(0, start))
      Object.assign(own, assignmentOf(word, { ...this.variables, ...own }));
    if (start < 0) return this.#set(own);
    if (declarations.has(words[start].text)) return this.#declare(words.slice(start + 1));
    const argv = words.slice(start).flatMap(({ text }) => expandFields(text, this.variables));
    if (argv.length === 0 || this.#builtin(argv)) return;
    const [, not, path] = /^(?:\[\[?|test) (! )?-[efrs] (.+?)(?: \]\]?)?$/.exec(argv.join(" ")) ?? [];
    if (path !== undefined)
      this.#test = { path: normalize(path), isNegated: isNegated !== (not !== undefined), block: this.#blocks.at(-1) };
    const inFunction = this.#blocks.at(-1)?.isFunction === true ? unknownVariables("the caller of a function") : {};
    this.commands.push({ argv, environment: { ...this.variables, ...own, ...inFunction } });
  }

  #declare(words: readonly Word[]): void {
    for (const word of words) {
      if (assignmentPattern.test(word.text)) {
        this.#set(assignmentOf(word, this.variables));
        continue;
      }
      for (const field of expandFields(word.text, this.variables)) {
        const [, name, value] = /^(\w+)(?:=(.*))?$/s.exec(field) ?? [];
        if (name !== undefined) this.#set({ [name]: value ?? this.variables[name] ?? unresolved(`$${name}`) });
        else if (!/^-[aAgrx-]+$/.test(field)) this.#set(unknownVariables(field));
      }
    }
  }

  /** @returns whether the command is one that changes the shell's state. */
  #builtin([program, ...args]: readonly string[]): boolean {
    const names = args.filter((word) => /^[A-Za-z_]\w*$/.test(word));
    if (program === "." || program === "source") this.#source(args.at(0) ?? "");
    else if (program === "eval") this.#set(unknownVariables("eval"));
    else if (program === "cd" || program === "pushd") this.#hasChangedDirectory = true;
    else if (program === "unset") for (const name of names) this.#set({ [name]: "" });
    else if (readers.has(program) || (program === "printf" && args.includes("-v")))
      for (const name of names) this.#set({ [name]: unresolved(`$${name}`) });
    else return false;
    return true;
  }

  #source(path: string): void {
    if (++this.#sourcedFiles > sourcedFilesMax) throw new Error(`more than ${sourcedFilesMax} files are sourced`);
    let text: string;
    try {
      text = this.#readSource(path, this.#hasChangedDirectory);
    } catch (error) {
      return this.#set(unknownVariables(`". ${displayed(path)}" (${messageOf(error)})`));
    }
    // The file exists, so a block that depends only on that does run.
    const guarded = this.#blocks.at(-1)?.guard === normalize(path) ? this.#blocks.splice(-1) : [];
    this.read(text);
    this.#blocks.push(...guarded);
  }
}

/** Keeps the cause if the environment is unknown. */
function conditional(name: string, variables: Readonly<Variables>): string {
  return /^\w+$/.test(name) ? unresolved(`the condition under which ${name} is set`) : variables[name];
}

function assignmentOf({ text, elements }: Word, variables: Readonly<Variables>): Variables {
  const [, name = "", subscript, append, value = ""] = assignmentPattern.exec(text) ?? [];
  if (subscript !== undefined) return { [name]: unresolved(`${name}${subscript}`) };
  const before = append === "" ? "" : (variables[name] ?? unresolved(`$${name}`));
  if (elements === undefined) return { [name]: before + expandValue(value, variables) };
  const fields = elements.flatMap((element) => expandFields(element, variables));
  return { [name]: [...(before === "" ? [] : [before]), ...fields].join(fieldSeparator) };
}
