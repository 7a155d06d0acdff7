/**
 * Loads a bundle with V8's code cache, which it writes on first use. Node.js's own compile cache
 * trusts any folder, and keeps what the first run compiled, however little. A cache file is:
 *
 *     32 bytes   SHA-256 of the bundle and of the rest of this file. V8 checks only the source's length, and crashes on damage.
 *     1 byte     rank: a cache replaces only one of a lower rank
 *     ...        V8's data
 *
 * It is written before the program starts or at its exit, never in between. Any failure only makes the start slower.
 */
import { isAscii } from "node:buffer";
import { readFileSync, statSync } from "node:fs";
import { basename, dirname } from "node:path";
import { Script } from "node:vm";
import { type CacheFolder, installationFolder, readCacheFile, userFolder, writeCacheFile } from "./cache-folders.ts";

const digestBytes = 32;
export const cacheHeaderBytes = digestBytes + 1;
/** A run ranks higher with each built-in module that it needs, so a command over TLS replaces the cache of `version`. */
const Rank = { none: -1, loaded: 0, ran: 1, trained: 255 } as const;
/** After about this time V8 discards unused bytecode, which includes that of the start. */
const youngSeconds = 30;
/** The position of the hash of V8's flags in its data. */
const flagHashOffset = 12;

type Require = (id: string) => unknown;

/** What the bundle of a program exports. Loading it has no effect, so that a startup snapshot can contain it. */
export interface ProgramBundle {
  readonly main: () => void;
}

export class CachedBundle {
  readonly #filename: string;
  readonly #source: Buffer;
  readonly #script: Script;
  readonly #flagHash = currentFlagHash();
  /** Undefined if the cache is disabled. */
  readonly #name: string | undefined;
  #rank: number = Rank.none;

  /** @throws {Error} if the bundle cannot be read. */
  constructor(filename: string) {
    this.#filename = filename;
    this.#source = readFileSync(filename);
    this.#name = process.env["NODE_DISABLE_COMPILE_CACHE"] ? undefined : attempt(() => this.#fileName());
    const cache = this.#read();
    this.#script = compile(this.#source, filename, cache?.subarray(1));
    if (cache !== undefined && this.#script.cachedDataRejected === false) this.#rank = cache[0];
  }

  /** Evaluates the bundle and updates its cache. @param isTraining - adds this run to the cache, which other runs then keep. */
  load(require: Require, isTraining = false): unknown {
    if (this.#rank === Rank.trained && !isTraining) return evaluate(this.#script, this.#filename, require);
    const required = new Set<string>();
    const exports = evaluate(this.#script, this.#filename, (id) => {
      required.add(id);
      return require(id);
    });
    // A member is usually killed, or exits too late.
    if (this.#rank < Rank.loaded) this.#write(Rank.loaded);
    const onExit = (): void => {
      const rank = isTraining ? Rank.trained : Rank.ran + required.size;
      if (isTraining || (rank > this.#rank && process.uptime() < youngSeconds)) this.#write(rank);
    };
    process.once("exit", onExit);
    return exports;
  }

  /** V8 accepts data that another build of the same version wrote, and may then crash. So the name identifies the build. */
  #fileName(): string {
    const build = [process.platform, process.arch, process.version, statSync(process.execPath).size];
    return [basename(this.#filename, ".cjs"), ...build, this.#flagHash.toString(16), "v8cache"].join(".");
  }

  #folders(): (() => CacheFolder | undefined)[] {
    return [() => installationFolder(this.#filename), userFolder];
  }

  #digest(content: Uint8Array): Buffer {
    // Not imported, because a startup snapshot includes this file.
    return process.getBuiltinModule("node:crypto").createHash("sha256").update(this.#source).update(content).digest();
  }

  /** @returns the rank and V8's data. */
  #read(): Buffer | undefined {
    const name = this.#name;
    if (name === undefined) return undefined;
    let best: Buffer | undefined;
    for (const locate of this.#folders()) {
      attempt(() => {
        const folder = locate();
        const file = folder && readCacheFile(folder, name);
        if (file === undefined || file[digestBytes] <= (best?.[0] ?? Rank.none)) return;
        const content = file.subarray(digestBytes);
        if (this.#digest(content).equals(file.subarray(0, digestBytes))) best = content;
      });
      if (best?.[0] === Rank.trained) break;
    }
    return best;
  }

  #write(rank: number): void {
    const name = this.#name;
    if (name === undefined) return;
    const content = (): Buffer => {
      const data = this.#script.createCachedData();
      // The programs change V8's flags for heap sizes, which do not affect bytecode. The next start has the initial flags.
      if (data.readUInt32LE(flagHashOffset) === currentFlagHash()) data.writeUInt32LE(this.#flagHash, flagHashOffset);
      const ranked = Buffer.concat([Uint8Array.of(rank), data]);
      return Buffer.concat([this.#digest(ranked), ranked]);
    };
    this.#folders().some((locate) =>
      attempt(() => {
        const folder = locate();
        if (folder !== undefined) writeCacheFile(folder, name, content);
        return folder !== undefined;
      }),
    );
  }
}

export function compile(source: Buffer, filename: string, cachedData: Buffer | undefined): Script {
  const text = source.toString(isAscii(source) ? "latin1" : "utf8");
  return new Script(`(function (exports, require, module, __filename, __dirname) { ${text}\n})`, {
    filename,
    cachedData,
  });
}

/** @returns the exports of a compiled bundle. */
export function evaluate(script: Script, filename: string, require: Require): unknown {
  const module = { exports: {} };
  const run = script.runInThisContext() as (...args: unknown[]) => void;
  run(module.exports, require, module, filename, dirname(filename));
  return module.exports;
}

let probes = 0;

function currentFlagHash(): number {
  return new Script(String(probes++)).createCachedData().readUInt32LE(flagHashOffset);
}

function attempt<Result>(action: () => Result): Result | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}
