/** The public types of `quorate/client`, documented in docs/reference/client.md. Every name here is a compatibility promise. */
import type { TlsOptions } from "./tls-options.ts";

/** A key or value. Strings are encoded as UTF-8. */
export type Data = string | Uint8Array;

/** One key, every key with a prefix, or the keys in `[start, end)`. Without `end` the range has no upper bound. */
export type Keys = Data | { readonly prefix: Data } | { readonly start: Data; readonly end?: Data | undefined };

export interface CallOptions {
  /** Deadline, including retries. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface ConnectOptions {
  /** Client URLs of all members: an array or a comma-separated string. */
  readonly endpoints: string | readonly string[];
  readonly tls?: TlsOptions | undefined;
  readonly auth?: { readonly user: string; readonly password: string } | undefined;
  /** Deadline of `connect`, and the default deadline of each request. Default 10,000. */
  readonly timeoutMs?: number | undefined;
  /** Aborts `connect`; it has no effect on the connected client. */
  readonly signal?: AbortSignal | undefined;
  /** Called for each change of a connection, from the first attempt until the client is closed. */
  readonly onConnection?: ((event: ConnectionEvent) => void) | undefined;
}

export interface ConnectionEvent {
  /** `failed` is an attempt to connect, which the client repeats. */
  readonly type: "connected" | "disconnected" | "failed";
  readonly endpoint: string;
  /** The IP address, if the endpoint's name has several. */
  readonly address: string | undefined;
  /** Undefined for `connected`. */
  readonly reason: string | undefined;
  /** The number of connections after this event. With 0, requests wait. */
  readonly connections: number;
}

/** As a string, a `key` or `value` that is not valid UTF-8 throws a `TypeError` when it is read. `client.bytes` returns its bytes. */
export interface Entry<T = string> {
  readonly key: T;
  readonly value: T;
  readonly createRevision: number;
  readonly modRevision: number;
  /** The number of puts since the key was created. */
  readonly version: number;
  /** `0n` if the key has no lease. */
  readonly lease: bigint;
}

export interface GetOptions extends CallOptions {
  /** Default: the current revision. */
  readonly revision?: number | undefined;
  /** Allows a stale read, which needs no quorum. */
  readonly serializable?: boolean | undefined;
}

/** A lease or its ID. */
export type LeaseId = { readonly id: bigint } | bigint;

export interface PutOptions extends CallOptions {
  readonly lease?: LeaseId | undefined;
  /** Makes the key expire, with a new lease that the client neither renews nor revokes. */
  readonly ttlSeconds?: number | undefined;
  /** Returns the entry that the put replaces. */
  readonly previous?: boolean | undefined;
}

export interface PutResult<T = string> {
  readonly revision: number;
  /** With `previous`, if the key existed. */
  readonly previous?: Entry<T>;
  /** With `ttlSeconds`, the ID of the new lease. */
  readonly lease?: bigint;
}

export interface DeleteOptions extends CallOptions {
  /** Returns the deleted entries, all in one response. */
  readonly previous?: boolean | undefined;
}

export interface DeleteResult<T = string> {
  readonly revision: number;
  readonly deleted: number;
  /** With `previous`. */
  readonly previous?: Entry<T>[];
}

/** The new value of a key. `null` deletes the key, and `undefined` leaves it unchanged. */
export type Change = Data | null | undefined;

export interface UpdateOptions extends CallOptions {
  /** The lease of the new values; `0n` for none. By default each key keeps its lease. */
  readonly lease?: LeaseId | undefined;
}

export interface ListOptions extends CallOptions {
  /** Default: the current revision. */
  readonly revision?: number | undefined;
  /** Returns empty values. */
  readonly keysOnly?: boolean | undefined;
  /** The maximum number of entries per request. Default 5,000. */
  readonly pageSize?: number | undefined;
  /** The maximum number of entries in the whole list. */
  readonly limit?: number | undefined;
  /** Default `key`. A list that is sorted by anything else is read in one request, of at most 64 MiB. */
  readonly sortBy?: "key" | "value" | "version" | "createRevision" | "modRevision" | undefined;
  /** Default `ascending`. */
  readonly order?: "ascending" | "descending" | undefined;
}

/** Entries that are fetched in pages during the iteration. */
export interface List<T = string> extends AsyncIterable<Entry<T>> {
  /** The revision of every page. Watch from the next revision to follow later changes. */
  readonly revision: number;
  /** The number of entries in all pages. */
  readonly count: number;
}

export type Comparison = { readonly key: Data; readonly is?: "=" | "!=" | "<" | ">" | undefined } & (
  | { readonly value: Data }
  | { readonly version: number }
  | { readonly createRevision: number }
  | { readonly modRevision: number }
  | { readonly lease: LeaseId }
);

export type Operation =
  | {
      readonly put: Data;
      readonly value: Data;
      readonly lease?: LeaseId | undefined;
      readonly previous?: boolean | undefined;
    }
  | { readonly get: Keys }
  | { readonly delete: Keys; readonly previous?: boolean | undefined };

export interface Transaction {
  readonly compare?: readonly Comparison[] | undefined;
  /** Runs if every comparison holds. */
  readonly success?: readonly Operation[] | undefined;
  readonly failure?: readonly Operation[] | undefined;
}

export interface TransactionResult<T = string> {
  readonly succeeded: boolean;
  readonly revision: number;
  /** One result for each operation of the branch that ran: `entries` for a get or `previous`, `deleted` for a delete. */
  readonly results: { readonly entries: Entry<T>[]; readonly deleted: number }[];
}

export interface WatchOptions extends CallOptions {
  /** The first revision to deliver. Default: the next revision. */
  readonly fromRevision?: number | undefined;
  /** Adds the previous entry to each event. */
  readonly previous?: boolean | undefined;
  /** Delivers only events of this type. */
  readonly only?: "put" | "delete" | undefined;
}

/** `modRevision` is the revision of the change. A delete has an empty value. */
export interface WatchEvent<T = string> extends Entry<T> {
  readonly type: "put" | "delete";
  readonly previous?: Entry<T>;
}

/** Delivers each event once and in order, across failovers. Throws `CompactedError` or `RestoredError` if it cannot. */
export interface Watch<T = string> extends AsyncIterableIterator<WatchEvent<T>>, AsyncDisposable {
  next(): Promise<IteratorResult<WatchEvent<T>, undefined>>;
  /** Ends the iteration. */
  close(): void;
}

/** Operations on keys, with results of type `T`. A write that fails with any error except `UnknownOutcomeError` was not applied. */
export interface KeyValueStore<T = string> {
  get(key: Data, options?: GetOptions): Promise<Entry<T> | undefined>;
  count(keys: Keys, options?: GetOptions): Promise<number>;
  put(key: Data, value: Data, options?: PutOptions): Promise<PutResult<T>>;
  delete(keys: Keys, options?: DeleteOptions): Promise<DeleteResult<T>>;
  /** Resolves after the first page. The deadline applies to each page. */
  list(keys: Keys, options?: ListOptions): Promise<List<T>>;
  txn(transaction: Transaction, options?: CallOptions): Promise<TransactionResult<T>>;
  /** Writes the result of `change` unless the key was modified meanwhile, in which case it starts again. @returns the new entry. */
  update(
    key: Data,
    change: (entry: Entry<T> | undefined) => Change | Promise<Change>,
    options?: UpdateOptions,
  ): Promise<Entry<T> | undefined>;
  /** The same for several keys, atomically. `change` returns one result for each key, or `undefined` to change nothing. */
  update(
    keys: readonly Data[],
    change: (
      entries: (Entry<T> | undefined)[],
    ) => readonly Change[] | undefined | Promise<readonly Change[] | undefined>,
    options?: UpdateOptions,
  ): Promise<(Entry<T> | undefined)[]>;
  /** Resolves when the first revision is fixed. `timeoutMs` limits only this call; `signal` also aborts the iteration. */
  watch(keys: Keys, options?: WatchOptions): Promise<Watch<T>>;
}

/** A lease that the client renews. Disposal revokes it and never rejects. */
export interface Lease extends AsyncDisposable {
  readonly id: bigint;
  /** The granted TTL. */
  readonly ttlSeconds: number;
  /** Aborts with a `LeaseLostError` when the lease ends, and before the cluster can expire it. */
  readonly signal: AbortSignal;
  /** Deletes the attached keys. Rejects if the cluster does not confirm it; the lease then expires. */
  revoke(options?: CallOptions): Promise<void>;
}

/** A lease that the client neither renews nor revokes by itself. */
export interface LeaseGrant {
  readonly id: bigint;
  /** The granted TTL. */
  readonly ttlSeconds: number;
}

export interface GetLeaseOptions extends CallOptions {
  /** Returns the attached keys. */
  readonly keys?: boolean | undefined;
}

export interface LeaseInfo extends LeaseGrant {
  /** Rounded down. */
  readonly remainingSeconds: number;
  /** Empty without the option `keys`. */
  readonly keys: string[];
}

export interface LockOptions {
  /** How long a crashed holder blocks the lock. Default 30. */
  readonly ttlSeconds?: number | undefined;
  /** Limits the whole wait. Default: unlimited. */
  readonly timeoutMs?: number | undefined;
  /** Aborts the wait; it has no effect on an acquired lock. */
  readonly signal?: AbortSignal | undefined;
}

/** An acquired lock. Disposal releases it and never rejects. */
export interface Lock extends AsyncDisposable {
  /** `NAME/LEASE-ID`. */
  readonly key: string;
  /** The fencing token, which is greater for each later holder. */
  readonly token: number;
  /** Holds only while the lock is held. */
  readonly guard: Comparison;
  /** Aborts with a `LeaseLostError` when the lock ends, and before the cluster can expire its lease. */
  readonly signal: AbortSignal;
  release(options?: CallOptions): Promise<void>;
}

/** The lock of an election's leader. Releasing it resigns. */
export interface Leadership extends Lock {
  /** Replaces the value that observers see. Rejects with `LeaseLostError` if the leadership has ended. */
  proclaim(value: Data, options?: CallOptions): Promise<void>;
}

/** The operations on keys, leases and locks. In a namespace, keys and names are relative to its prefix. */
export interface Namespace extends KeyValueStore {
  /** The same operations, with keys and values returned as bytes. */
  readonly bytes: KeyValueStore<Uint8Array>;
  /** A view of the keys that start with `prefix`. It shares the client's connections. */
  namespace(prefix: Data): Namespace;
  /** Grants a lease and renews it until it is revoked or lost. */
  lease(ttlSeconds: number, options?: CallOptions): Promise<Lease>;
  /** Grants a lease that expires after its TTL, even if the client is closed earlier. */
  grantLease(ttlSeconds: number, options?: CallOptions): Promise<LeaseGrant>;
  /** Resolves with `undefined` if the lease does not exist. */
  getLease(lease: LeaseId, options?: GetLeaseOptions): Promise<LeaseInfo | undefined>;
  /** Restarts the TTL once. Resolves with false if the lease does not exist. */
  renewLease(lease: LeaseId, options?: CallOptions): Promise<boolean>;
  /** Deletes the lease, if it exists, and its keys. */
  revokeLease(lease: LeaseId, options?: CallOptions): Promise<void>;
  /** Waits for a lock, in order of arrival. Locks are not reentrant. */
  lock(name: string, options?: LockOptions): Promise<Lock>;
  /** Resolves with `undefined` if the lock is held. */
  tryLock(name: string, options?: LockOptions): Promise<Lock | undefined>;
  /** Waits for leadership. */
  campaign(name: string, value: Data, options?: LockOptions): Promise<Leadership>;
  leader(name: string, options?: CallOptions): Promise<Entry | undefined>;
  /** Yields the leader immediately and after each change. It may skip states that are already outdated. */
  observe(name: string, options?: { readonly signal?: AbortSignal | undefined }): AsyncIterable<Entry | undefined>;
}

/** The state of one member. */
export interface Status {
  readonly version: string;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** `0n` if the member knows no leader. */
  readonly leaderId: bigint;
  readonly revision: number;
  readonly raftTerm: number;
  readonly raftIndex: number;
  /** The size of the database file, in bytes. */
  readonly dbSize: number;
  readonly dbSizeInUse: number;
  readonly isLearner: boolean;
  /** Alarms, and the lack of a leader. */
  readonly errors: string[];
}

export interface CompactOptions extends CallOptions {
  /** Waits until the member has removed the history from its database. */
  readonly physical?: boolean | undefined;
}

export interface Client extends Namespace, AsyncDisposable {
  /** The status of the member that currently receives the client's requests. */
  status(options?: CallOptions): Promise<Status>;
  /** Discards the history before `revision`. Rejects with `CompactedError` if that has been done. */
  compact(revision: number, options?: CompactOptions): Promise<void>;
  /** Ends watches, revokes the leases that it renews, waits up to 2 seconds for requests in flight, and closes the connections. */
  close(): Promise<void>;
}
