/** The objects and loads of the kubernetes scenario. */
export interface Load {
  readonly name: string;
  /**
   * `mixed` is 30 % gets of pods, and updates of node leases (50 %), pods (15 %) and nodes (5 %). In `interleaved`, the first
   * three of every ten requests get a pod and the others update one. The members receive the requests in turn.
   */
  readonly operation: "create" | "get" | "update" | "mixed" | "interleaved" | "list" | "replay" | "compact";
  readonly total: number;
  /** A closed loop: each client waits for its response. */
  readonly clients?: number;
  /** An open loop: requests per second, at equal intervals unless {@link isPoisson}. */
  readonly rate?: number;
  readonly isPoisson?: boolean;
}

export interface ObjectCounts {
  readonly pods: number;
  /** Each node also has a lease object. */
  readonly nodes: number;
  /** Default: 5,000. */
  readonly podBytes?: number;
}

export const defaultMegabytes = 350;

export function objectCounts(megabytes: number): ObjectCounts {
  const nodes = Math.ceil((5_000 * megabytes) / defaultMegabytes);
  return { nodes, pods: 12 * nodes };
}

/** In the order in which one cluster runs them. The updates make a quarter of the database obsolete at any size. */
export function loadsFor(megabytes: number): Load[] {
  const { pods, nodes } = objectCounts(megabytes);
  const upTo = (total: number): number => Math.ceil(total * Math.min(1, megabytes / defaultMegabytes));
  return [
    { name: "create-100", operation: "create", total: pods + 2 * nodes, clients: 100 },
    { name: "get-100", operation: "get", total: upTo(40_000), clients: 100 },
    { name: "get-1", operation: "get", total: upTo(3_000), clients: 1 },
    { name: "update-100", operation: "update", total: pods / 3, clients: 100 },
    { name: "mixed-500/s", operation: "mixed", total: upTo(5_000), rate: 500 },
    { name: "poisson-50/s", operation: "mixed", total: upTo(750), rate: 50, isPoisson: true },
    { name: "list", operation: "list", total: 3, clients: 1 },
    { name: "replay", operation: "replay", total: 1, clients: 1 },
    { name: "compact", operation: "compact", total: 1, clients: 1 },
  ];
}
