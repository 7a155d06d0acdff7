/** How a member recognizes the requests of the diagnosis library. Upstream etcd ignores the header. */
export const diagnosticHeader = "quorate-diagnostic";

/** A count-only linearizable read of this key proves a quorum. */
export const probeKey = "health";
