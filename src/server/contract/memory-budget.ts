/** Divides one memory limit among a member's caches, buffers and heap. See docs/reference/memory-budget.md. */
const MiB = 1 << 20;
/** The runtime, the compiled code and the threads of an idle member. */
const runtimeBytes = 64 * MiB;

/** Each part gets the limit, less the runtime, divided by `divisor`. The other figures are in MiB. */
const shares = {
  /** Database pages. */
  pageCacheBytes: { divisor: 16, min: 2, max: 64, unlimited: 24 },
  /** Pages being read, read ahead, or read recently. */
  stagedBytes: { divisor: 64, min: 4, max: 16, unlimited: 16 },
  /** Released buffers that are kept for reuse. */
  pooledBytes: { divisor: 24, min: 4, max: 64, unlimited: 24 },
  /** Applied Raft entries kept for lagging followers. */
  raftLogBytes: { divisor: 8, min: 4, max: 128, unlimited: 64 },
  /** The entries that the receiver of a snapshot needs, if the WAL's volume has less space for them than this. */
  heldRaftLogBytes: { divisor: 4, min: 8, max: 512, unlimited: 512 },
  /** Entries between two Raft snapshots on disk. A restart reads them all. */
  walReplayBytes: { divisor: 6, min: 8, max: 256, unlimited: 256 },
  /** Writes not yet committed to the database. Proposals wait while it is full. */
  writeBufferBytes: { divisor: 16, min: 4, max: 64, unlimited: 64 },
  /** Requests that wait before they are served or proposed. */
  waitingBytes: { divisor: 4, min: 32, max: 256, unlimited: 256 },
  /** Proposals that wait for a leader or for the write buffer. Large ones are part of `clientBytes`, and must all fit. */
  proposalBytes: { divisor: 2, min: 32, max: 512, unlimited: 512 },
  /** Incomplete requests and unread responses of all clients. */
  clientBytes: { divisor: 2, min: 32, max: 512, unlimited: 512 },
  /** One half of V8's young generation. */
  semiSpaceBytes: { divisor: 48, min: 2, max: 16, unlimited: 4 },
  /** Garbage that may accumulate between collections. */
  garbageBytes: { divisor: 12, min: 8, max: 128, unlimited: 32 },
} as const;

/** These parts grow beyond their share, to a quarter of the limit or of the machine. */
const growing = { parts: ["heldRaftLogBytes", "proposalBytes", "clientBytes"], divisor: 4 };

/** The row cache gets a quarter of what the limit has beyond `after`, or without a limit a small part of the machine. */
const rowCache = { after: 448, divisor: 4, machineDivisor: 128, min: 1, max: 8192 } as const;

export type MemoryBudget = { readonly [Part in keyof typeof shares | "rowCacheBytes"]: number };

/** The rest of the limit is left for the key index, leases and watchers, whose size depends on the data. */
export function memoryBudget(limitBytes: number | undefined, machineBytes = 0): MemoryBudget {
  const grown = Math.floor(Math.min(limitBytes ?? machineBytes, machineBytes || Infinity) / growing.divisor / MiB);
  const parts = Object.entries(shares).map(([name, { divisor, min, max, unlimited }]) => {
    const share = limitBytes === undefined ? unlimited : Math.floor((limitBytes - runtimeBytes) / divisor / MiB);
    return [name, Math.max(Math.min(share, max), min, growing.parts.includes(name) ? grown : 0) * MiB];
  });
  return { ...Object.fromEntries(parts), rowCacheBytes: rowCacheBytes(limitBytes, machineBytes) } as MemoryBudget;
}

function rowCacheBytes(limitBytes: number | undefined, machineBytes: number): number {
  const { after, divisor, machineDivisor, min, max } = rowCache;
  const usableBytes = Math.min(limitBytes ?? 0, machineBytes || Infinity);
  const share = limitBytes === undefined ? machineBytes / MiB / machineDivisor : (usableBytes / MiB - after) / divisor;
  return Math.min(Math.max(Math.floor(share), min), max) * MiB;
}
