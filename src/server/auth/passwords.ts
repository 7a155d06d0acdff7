/**
 * Passwords: hashed and checked with bcrypt in a dedicated thread, because one hash takes tens of milliseconds on
 * purpose. The thread starts with the first password and does not keep the process alive.
 * Passwords and names are strings of wire/exact-names.ts, and their original bytes are hashed.
 *
 * Concurrent logins with the same name and password share one hash. Simple tokens do not outlive a member, so after a
 * restart all instances of a service log in at once; hashed one by one, they would time out and retry indefinitely.
 * The thread receives one password at a time, so a cancelled call leaves the queue without being hashed.
 */
import { createHmac, timingSafeEqual } from "node:crypto";
import { runInThisContext } from "node:vm";
import { Worker } from "node:worker_threads";
import { encodeBase64 } from "bcryptjs";
import { assert } from "../../base/assert.ts";
import { asError } from "../../base/errors.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Random } from "../../platform/random.ts";
import { EtcdError } from "../../wire/errors.ts";
import { encodeName } from "../../wire/exact-names.ts";
import type { PasswordCaller } from "../contract/member.ts";
import { type Bcrypt, bcryptExpression } from "./bcrypt.ts";

const costMin = 4;
const costMax = 31;
const costDefault = 10;
const saltBytes = 16;
/** bcrypt's input limit; Go's implementation rejects longer passwords. */
const passwordBytesMax = 72;
/** Bounds the waiting requests, which anyone may send. Logins of ordinary size reach the limit on open streams first. */
const waitingBytesMax = 16 << 20;

/** `$2a$`, cost, salt of 22 and hash of 31 characters. */
const hashForm = /^\$2[aby]?\$\d\d\$[./0-9A-Za-z]{53}$/;
const saltLength = 29;

const threadProgram = (): string => `
const { parentPort } = require("node:worker_threads");
const bcrypt = ${bcryptExpression()};
parentPort.on("message", ({ password, salt }) => parentPort.postMessage(bcrypt(password, salt)));
`;

interface Waiter {
  readonly bytes: number;
  readonly resolve: (hash: string) => void;
  readonly reject: (error: Error) => void;
}

interface PendingHash {
  /** The salt and the password. Salts have a fixed length, so the concatenation is unambiguous. */
  readonly id: string;
  readonly input: { readonly password: string; readonly salt: string };
  readonly waiters: Set<Waiter>;
}

export class Passwords {
  readonly #random: Random;
  readonly #cost: number;
  /** By ID, oldest first. Includes the running hash. */
  readonly #pending = new Map<string, PendingHash>();
  /** Derives a salt for each name without a hash. That salt is stable, like the salt of a stored hash. */
  readonly #secret: Uint8Array;
  #worker: Worker | undefined;
  #bcrypt: Bcrypt | undefined;
  #running: PendingHash | undefined;
  #waitingBytes = 0;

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

  /** @throws {EtcdError} `passwordTooLong`, `tooManyRequests`, `contextCanceled`, `stopped`. */
  async hash(password: string, caller?: PasswordCaller): Promise<string> {
    if (encodeName(password).length > passwordBytesMax) throw new EtcdError("passwordTooLong");
    return this.#run(password, this.#salt(), caller);
  }

  /** Hashes on the calling thread. Only for entries from before etcd 3.5, which contain the plaintext password. */
  hashSync(password: string): string {
    this.#bcrypt ??= runInThisContext(bcryptExpression()) as Bcrypt;
    return this.#bcrypt(bcryptInput(password), this.#salt());
  }

  /**
   * @param hash - as stored; undefined takes the same time and never matches, so that timing does not reveal which
   *   users exist.
   * @param name - the user name, so that logins of different nonexistent users do not share a hash either.
   */
  async matches(password: string, hash: string | undefined, name: string, caller?: PasswordCaller): Promise<boolean> {
    const isHash = hash !== undefined && hashForm.test(hash);
    const salt = isHash
      ? hash.slice(0, saltLength)
      : this.#salt(createHmac("sha256", this.#secret).update(encodeName(name)).digest());
    const actual = await this.#run(password, salt, caller);
    // The version letter is part of the salt, so both hashes have the same version.
    return isHash && hash.length === actual.length && timingSafeEqual(Buffer.from(hash), Buffer.from(actual));
  }

  async close(): Promise<void> {
    for (const pending of this.#pending.values()) this.#settle(pending, new EtcdError("stopped"));
    await this.#worker?.terminate();
  }

  #salt(bytes = this.#random.bytes(saltBytes)): string {
    const cost = String(this.#cost).padStart(2, "0");
    return `$2a$${cost}$${encodeBase64([...bytes], saltBytes)}`;
  }

  #run(password: string, salt: string, caller: PasswordCaller | undefined): Promise<string> {
    const bytes = caller?.requestBytes ?? password.length;
    if (this.#waitingBytes + bytes > waitingBytesMax) return Promise.reject(new EtcdError("tooManyRequests"));
    const input = { password: bcryptInput(password), salt };
    const id = salt + input.password;
    const pending = this.#pending.get(id) ?? { id, input, waiters: new Set() };
    this.#pending.set(id, pending);
    return new Promise((resolve, reject) => {
      const waiter = { bytes, resolve, reject };
      pending.waiters.add(waiter);
      this.#waitingBytes += bytes;
      caller?.call.onCancel(() => this.#cancel(pending, waiter));
      this.#runNext();
    });
  }

  #cancel(pending: PendingHash, waiter: Waiter): void {
    if (!pending.waiters.delete(waiter)) return;
    this.#waitingBytes -= waiter.bytes;
    if (pending.waiters.size === 0 && pending !== this.#running) this.#pending.delete(pending.id);
    waiter.reject(new EtcdError("contextCanceled"));
  }

  #runNext(): void {
    if (this.#running !== undefined) return;
    for (const next of this.#pending.values()) {
      try {
        (this.#worker ??= this.#start()).postMessage(next.input);
        this.#running = next;
        return;
      } catch (error) {
        // The process may have reached its thread limit.
        this.#settle(next, asError(error));
      }
    }
    assert(this.#waitingBytes === 0, "passwords: an empty queue must hold no bytes");
  }

  #start(): Worker {
    const worker = new Worker(threadProgram(), { eval: true });
    worker.on("message", (hash: string) => this.#finishRunning(hash));
    worker.on("error", (error: Error) => {
      this.#worker = undefined;
      this.#finishRunning(error);
    });
    // Last, because a message listener references the thread again.
    worker.unref();
    return worker;
  }

  #finishRunning(result: string | Error): void {
    if (this.#running !== undefined) this.#settle(this.#running, result);
    this.#running = undefined;
    this.#runNext();
  }

  #settle(pending: PendingHash, result: string | Error): void {
    if (this.#pending.get(pending.id) === pending) this.#pending.delete(pending.id);
    for (const { bytes, resolve, reject } of pending.waiters) {
      this.#waitingBytes -= bytes;
      if (typeof result === "string") resolve(result);
      else reject(result);
    }
    pending.waiters.clear();
  }
}

/** bcrypt ignores what follows its limit. */
function bcryptInput(password: string): string {
  return encodeName(password).toString("latin1", 0, passwordBytesMax);
}
