/**
 * The consistent index: the index and term of the last entry whose effect is in the backend. The pre-commit hook writes
 * them in the same transaction as that effect, so after a crash replay resumes exactly after it and no entry is applied
 * twice. The ConfState is stored with them. Source: etcd server/etcdserver/cindex.
 */
import { assert, verify } from "../../base/assert.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { readConsistentIndex, readTerm, writeConfState, writeConsistentIndex } from "../../storage/backend/schema.ts";
import type { ConfState } from "../../wire/raft/types.ts";

export class ConsistentIndex {
  readonly #backend: Backend;
  #index: number;
  #term: number;
  #written: number;
  #unwrittenConfState: ConfState | undefined;

  /** Reads the stored index and term, and installs the backend's pre-commit hook. */
  constructor(backend: Backend) {
    this.#backend = backend;
    this.#index = readConsistentIndex(backend);
    this.#term = readTerm(backend);
    this.#written = this.#index;
    backend.setPreCommitHook(() => this.#write(backend));
  }

  /** Reloads the index and term after a snapshot has replaced the database. */
  reload(): void {
    this.#index = readConsistentIndex(this.#backend);
    this.#term = readTerm(this.#backend);
    this.#written = this.#index;
    this.#unwrittenConfState = undefined;
  }

  get index(): number {
    return this.#index;
  }

  /** Advances to the entry that is about to be applied. */
  moveTo(index: number, term: number): void {
    assert(index > this.#index, "the consistent index increases");
    this.#index = index;
    this.#term = term;
  }

  /** The state is stored with the next commit. */
  setConfState(state: ConfState): void {
    this.#unwrittenConfState = state;
  }

  #write(backend: Backend): void {
    verify(() => assert(readConsistentIndex(backend) <= this.#index, "the stored index never decreases"));
    if (this.#index !== this.#written) writeConsistentIndex(backend, this.#index, this.#term);
    this.#written = this.#index;
    if (this.#unwrittenConfState !== undefined) writeConfState(backend, this.#unwrittenConfState);
    this.#unwrittenConfState = undefined;
  }
}
