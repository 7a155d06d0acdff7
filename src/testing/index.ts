/** `quorate/testing`: runs an etcd member or cluster inside the test process. */
export { type ClusterMember, type ClusterOptions, startCluster, type TestCluster } from "./cluster.ts";
export { type EtcdOptions, startEtcd, type TestEtcd } from "./etcd.ts";
export type { TestConnectOptions } from "./public-clients.ts";
