/**
 * Passwords: hashed and checked with bcrypt in a dedicated thread, because one hash takes tens of milliseconds on
 * purpose. The thread starts with the first password and does not keep the process alive. Its source is a string that
 * includes bcrypt's, so that it runs from the sources, a standalone bundle and a single executable alike.
 *
 * Concurrent logins with the same name and password share one hash. Simple tokens do not outlive a member, so after a
 * restart all instances of a service log in at once; hashed one by one, they would time out and retry indefinitely.
 */
import { createHmac, timingSafeEqual } from "node:crypto";
import { createRequire } from "node:module";
import { Worker } from "node:worker_threads";
import { encodeBase64, hashSync } from "bcryptjs";
import type { Logger } from "../../platform/logger.ts";
import type { Random } from "../../platform/random.ts";
import { EtcdError } from "../../wire/errors.ts";

const costMin = 4;
const costMax = 31;
const costDefault = 10;
const saltBytes = 16;
/** bcrypt's input limit; Go's implementation rejects longer passwords. */
const passwordBytesMax = 72;
/** Maximum number of queued passwords. The thread hashes about twenty per second. */
const pendingMax = 1_000;

/** `$2a$`, cost, salt of 22 and hash of 31 characters. */
const hashForm = /^\$2[aby]?\$\d\d\$[./0-9A-Za-z]{53}$/;
const saltLength = 29;

const program = `
const { parentPort, workerData } = require("node:worker_threads");
const text = workerData.text ?? require("node:fs").readFileSync(workerData.path, "utf8");
const library = { exports: {} };
new Function("module", "exports", "require", text)(library, library.exports, require);
const { hashSync } = library.exports;
parentPort.on("message", ({ password, salt }) => parentPort.postMessage({ id: salt + password, hash: hashSync(password, salt) }));
`;

/** The source of bcryptjs as a CommonJS module, injected by the bundler. */
declare const bundledBcrypt: string | undefined;

/** The source text or path from which the thread loads bcryptjs. */
function bcryptSource(): { text: string } | { path: string } {
  if (typeof bundledBcrypt === "string") return { text: bundledBcrypt };
  return { path: createRequire(import.meta.url).resolve("bcryptjs") };
}

interface PendingHash {
  readonly hash: Promise<string>;
  readonly resolve: (hash: string) => void;
  readonly reject: (error: Error) => void;
}

export class Passwords {
  readonly #random: Random;
  readonly #cost: number;
  /** Keyed by salt and password. */
  readonly #pending = new Map<string, PendingHash>();
  /** Derives a salt for each name without a hash. That salt is stable, like the salt of a stored hash. */
  readonly #secret: Uint8Array;
  #worker: Worker | undefined;

  /** @param cost - `--bcrypt-cost`. A value outside 4 to 31 is replaced by the default, with a warning. */
  constructor(cost: number, random: Random, log: Logger) {
    this.#random = random;
    const isValid = cost >= costMin && cost <= costMax;
    this.#cost = isValid ? cost : costDefault;
    this.#secret = random.bytes(saltBytes);
    if (isValid) return;
    log.withCaller("server/auth/passwords.ts").warn("use default bcrypt cost instead of the invalid given cost", {
      "min-cost": costMin,
      "max-cost": costMax,
      "default-cost": costDefault,
      "given-cost": cost,
    });
  }

  /** @throws {EtcdError} `passwordTooLong`, `tooManyRequests`, `stopped`. */
  async hash(password: string): Promise<string> {
    if (Buffer.byteLength(password) > passwordBytesMax) throw new EtcdError("passwordTooLong");
    return this.#run(password, this.#salt());
  }

  /** Hashes on the calling thread. Only for entries from before etcd 3.5, which contain the plaintext password. */
  hashSync(password: string): string {
    return hashSync(password, this.#salt());
  }

  /**
   * @param hash - as stored; undefined takes the same time and never matches, so that timing does not reveal which
   *   users exist.
   * @param name - the user name, so that logins of different nonexistent users do not share a hash either.
   */
  async matches(password: string, hash: string | undefined, name: string): Promise<boolean> {
    const isHash = hash !== undefined && hashForm.test(hash);
    const salt = isHash
      ? hash.slice(0, saltLength)
      : this.#salt(createHmac("sha256", this.#secret).update(name).digest());
    const actual = await this.#run(password, salt);
    // The version letter is part of the salt, so both hashes have the same version.
    return isHash && hash.length === actual.length && timingSafeEqual(Buffer.from(hash), Buffer.from(actual));
  }

  async close(): Promise<void> {
    this.#failAll(new EtcdError("stopped"));
    await this.#worker?.terminate();
  }

  #salt(bytes = this.#random.bytes(saltBytes)): string {
    const cost = String(this.#cost).padStart(2, "0");
    return `$2a$${cost}$${encodeBase64([...bytes], saltBytes)}`;
  }

  #run(password: string, salt: string): Promise<string> {
    // Salts have a fixed length, so the concatenation is unambiguous.
    const id = salt + password;
    const inFlight = this.#pending.get(id);
    if (inFlight !== undefined) return inFlight.hash;
    if (this.#pending.size >= pendingMax) return Promise.reject(new EtcdError("tooManyRequests"));
    let resolve!: PendingHash["resolve"];
    let reject!: PendingHash["reject"];
    const hash = new Promise<string>((...settle) => ([resolve, reject] = settle));
    this.#pending.set(id, { hash, resolve, reject });
    this.#worker ??= this.#start();
    this.#worker.postMessage({ password, salt });
    return hash;
  }

  #start(): Worker {
    const worker = new Worker(program, { eval: true, workerData: bcryptSource() });
    worker.on("message", ({ id, hash }: { id: string; hash: string }) => {
      this.#pending.get(id)?.resolve(hash);
      this.#pending.delete(id);
    });
    worker.on("error", (error) => {
      this.#worker = undefined;
      this.#failAll(error);
    });
    // Last, because a message listener references the thread again.
    worker.unref();
    return worker;
  }

  #failAll(error: Error): void {
    for (const { reject } of this.#pending.values()) reject(error);
    this.#pending.clear();
  }
}
