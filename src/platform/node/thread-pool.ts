/**
 * Divides libuv's thread pool. A call to a hung device keeps its thread, so each kind of call has a share, and one thread always
 * remains for logging, compression and name lookups.
 */
const variable = "UV_THREADPOOL_SIZE";
/** libuv's default. */
const sizeDefault = 4;
const sizeOfServer = 22;
const otherDiskCallsMax = 3;

export interface PoolShares {
  readonly reads: number;
  /** Writes, fsyncs and calls on directories. */
  readonly otherDiskCalls: number;
}

let shares: PoolShares | undefined;

/**
 * Enlarges the pool for parallel reads, unless the operator has set a size. libuv reads the size at the pool's first
 * use, so call this before any asynchronous call. On Windows, libuv does not see changes to `process.env`.
 */
export function enlargeThreadPool(): void {
  if (process.platform !== "win32") process.env[variable] ??= String(sizeOfServer);
}

export function poolShares(): PoolShares {
  if (shares !== undefined) return shares;
  const size = Number.parseInt(process.env[variable] ?? String(sizeDefault), 10) || 1;
  const otherDiskCalls = Math.min(Math.max(size - 2, 1), otherDiskCallsMax);
  const others = size >= sizeOfServer ? 3 : 1;
  shares = { reads: Math.max(size - otherDiskCalls - others, 1), otherDiskCalls };
  return shares;
}
