/** How a member recognizes the requests of the diagnosis library. Upstream etcd ignores the header. */
export const diagnosticHeader = "quorate-diagnostic";

/** A count-only linearizable read of this key proves a quorum. */
export const probeKey = "health";

/** A count-only read of this key shows whether a Kubernetes API server compacts the cluster. */
export const kubernetesCompactionKey = "compact_rev_key";
