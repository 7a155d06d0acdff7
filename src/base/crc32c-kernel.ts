/** The WebAssembly loops from scripts/generate-crc32c.ts, for long inputs. */
import { crc32cCode, foldRestBytes } from "./crc32c-code.ts";

/** The input follows the tables and a region that stays zero. */
const inputOffset = 16 * 1024 + foldRestBytes;
const inputBytesMax = 64 * 1024;
const stepBytes = 16;
/** For shorter inputs, folding leaves too large a share to the tables. */
const foldBytesMin = 2 * foldRestBytes;

type Loop = (crc: number, at: number, end: number) => number;

interface Exports {
  readonly memory: { readonly buffer: ArrayBuffer };
  /** Processes `[at, end)` of the memory, which must be one or more whole steps. Omits the initial and final inversion. */
  readonly update: Loop;
  /** Like `update`, for more than {@link foldRestBytes} bytes. */
  readonly fold: Loop;
}

interface WebAssemblyApi {
  readonly Module: new (code: Uint8Array) => object;
  readonly Instance: new (module: object) => { readonly exports: Exports };
}

export class Crc32cKernel {
  readonly #update: Loop;
  readonly #fold: Loop;
  readonly #memory: Uint8Array;

  private constructor({ memory, update, fold }: Exports, tables: Int32Array) {
    this.#update = update;
    this.#fold = fold;
    this.#memory = new Uint8Array(memory.buffer);
    new Int32Array(memory.buffer).set(tables);
  }

  /** @returns undefined if WebAssembly is unavailable or its address space cannot be reserved. */
  static load(tables: Int32Array): Crc32cKernel | undefined {
    const { WebAssembly: api } = globalThis as { WebAssembly?: WebAssemblyApi };
    if (api === undefined) return undefined;
    try {
      const module = new api.Module(Buffer.from(crc32cCode, "base64"));
      return new Crc32cKernel(new api.Instance(module).exports, tables);
    } catch {
      return undefined;
    }
  }

  /** Updates `crc` with `[start, end)`, whose length must be a multiple of the step size. */
  update(crc: number, bytes: Uint8Array, start: number, end: number): number {
    let value = ~crc;
    for (let at = start; at < end; at += inputBytesMax) {
      const chunk = bytes.subarray(at, Math.min(at + inputBytesMax, end));
      this.#memory.set(chunk, inputOffset);
      const run = chunk.length < foldBytesMin ? this.#update : this.#fold;
      value = run(value, inputOffset, inputOffset + chunk.length);
    }
    return ~value >>> 0;
  }

  /** The end of the last whole step. */
  static endOfSteps(start: number, end: number): number {
    return end - ((end - start) % stepBytes);
  }
}
