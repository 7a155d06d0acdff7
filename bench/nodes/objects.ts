/**
 * The writes of a Kubernetes cluster by kind, as published for 25,000 simulated nodes (NVIDIA/NVSentinel,
 * tests/scale-tests/scale-test-report.md, September 2026): 1,279 writes and 7 MB per second.
 */
export interface Kind {
  readonly name: string;
  /** Ends with a slash. */
  readonly prefix: string;
  /** Writes per second per node. */
  readonly ratePerNode: number;
  readonly valueBytes: number;
  /** Objects per node. If 0, each write creates a new object with a one-hour lease. */
  readonly perNode: number;
}

const publishedNodes = 25_000;

export const kinds: readonly Kind[] = [
  {
    name: "lease",
    prefix: "/registry/leases/kube-node-lease/",
    ratePerNode: 1114.6 / publishedNodes,
    valueBytes: 869,
    perNode: 1,
  },
  { name: "node", prefix: "/registry/minions/", ratePerNode: 97.9 / publishedNodes, valueBytes: 55_138, perNode: 1 },
  { name: "pod", prefix: "/registry/pods/default/", ratePerNode: 42.1 / publishedNodes, valueBytes: 9_626, perNode: 1 },
  {
    name: "event",
    prefix: "/registry/events/default/",
    ratePerNode: 24.5 / publishedNodes,
    valueBytes: 1_000,
    perNode: 0,
  },
];

export function objectKey({ prefix }: Kind, index: number): Uint8Array {
  return Buffer.from(`${prefix}node-${String(index).padStart(6, "0")}`);
}
