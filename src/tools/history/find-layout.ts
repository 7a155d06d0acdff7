/** Finds the Kubernetes cluster of a store, and the other clusters that share it. */
import { emptyBytes } from "../../base/bytes.ts";
import { isClientError } from "../../client/client-error.ts";
import { reasons } from "../../wire/errors.ts";
import { type Layout, soleLayout } from "../kubernetes/layout.ts";
import { defaultEtcdPrefix } from "../kubernetes/registry-key.ts";
import { type History, type KeyRange, prefixRange } from "./history.ts";
import { keyBytes, keyText } from "./scope.ts";

export interface LayoutHints {
  /** Given by the user. */
  readonly etcdPrefix?: string | undefined;
  /** A selected key or prefix. Without it, the whole store is searched. */
  readonly key?: string | undefined;
}

/** The API server creates this key, and does not allow its deletion. */
const landmark = "/namespaces/kube-system";
const prefixDepthMax = 8;
/** Those of kubeadm and OpenShift. */
const usualPrefixes = [defaultEtcdPrefix, "/kubernetes.io"];

export class SeveralClustersError extends Error {
  override readonly name = "SeveralClustersError";
}

/** @throws {SeveralClustersError} if there are several clusters, and the hints select none. */
export async function findLayout(history: History, { etcdPrefix, key }: LayoutHints): Promise<Layout> {
  const segments = key?.split("/").slice(0, prefixDepthMax) ?? [];
  const above = segments.map((_, at) => segments.slice(0, segments.length - at).join("/"));
  const usual = key === undefined ? [defaultEtcdPrefix] : usualPrefixes;
  for (const prefix of etcdPrefix === undefined ? new Set([...above, ...usual]) : [etcdPrefix]) {
    const found = await clustersIn(history, [{ key: keyBytes(prefix + landmark), rangeEnd: emptyBytes }]);
    if (found?.length !== 1) continue;
    const [all, own] = ["/", `${prefix}/`].map((each) => prefixRange(keyBytes(each)));
    const others = await clustersIn(history, [
      { key: all.key, rangeEnd: own.key },
      { key: own.rangeEnd, rangeEnd: all.rangeEnd },
    ]);
    return others === undefined ? soleLayout(prefix) : { etcdPrefix: prefix, foreignPrefixes: others };
  }
  if (etcdPrefix !== undefined || key !== undefined) return soleLayout(etcdPrefix ?? defaultEtcdPrefix);
  const found = (await clustersIn(history, [prefixRange(keyBytes("/"))])) ?? [];
  if (found.length > 1) {
    throw new SeveralClustersError(
      `there are several Kubernetes clusters (${found.join(", ")}); select one with --etcd-prefix`,
    );
  }
  return found.length === 0 ? soleLayout(defaultEtcdPrefix) : { etcdPrefix: found[0], foreignPrefixes: [] };
}

/** @returns their prefixes; undefined if the user may not read the ranges. */
async function clustersIn(history: History, ranges: readonly KeyRange[]): Promise<string[] | undefined> {
  const found: string[] = [];
  const filter = (key: Uint8Array): boolean => keyText(key).endsWith(landmark);
  try {
    for (const range of ranges) {
      for await (const { key } of history.read(range, history.newest, { filter, keysOnly: true }))
        found.push(keyText(key).slice(0, -landmark.length));
    }
    return found;
  } catch (error) {
    if (isClientError(error, reasons.permissionDenied.message)) return undefined;
    throw error;
  }
}
