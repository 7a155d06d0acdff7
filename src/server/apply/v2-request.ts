/**
 * What a v2 request of etcd 3.5 does to a v2 store without client keys, which is the only kind that quorate accepts.
 *
 * @see etcd 3.5 server/etcdserver/apply_v2.go
 */
import type { Request } from "../../wire/gen/etcdserverpb/etcdserver.ts";

/**
 * False for QGET, which `/health` proposes with `--enable-v2`, and for SYNC, DELETE and updates, which need an existing key.
 * The request that created such a key is reported instead.
 */
export function createsV2Key({ Method, PrevExist, PrevIndex, PrevValue, Refresh }: Request): boolean {
  if (Method !== "PUT") return Method === "POST";
  return PrevExist !== true && PrevIndex === 0n && PrevValue === "" && Refresh !== true;
}
