/** Recognizes `etcd grpc-proxy`, which forwards each request to any member. */
import type { Member } from "../../wire/gen/etcdserverpb/rpc.ts";

/** A proxy lists itself and the other proxies in place of the members, without IDs. */
export function listsProxies(members: readonly Member[]): boolean {
  return members.length > 0 && members.every(({ ID }) => ID === 0n);
}
