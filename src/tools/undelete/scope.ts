/** The keys that an undelete considers. Within this module a key is a string with one character for each byte. */
import { asBuffer } from "../../base/bytes.ts";
import type { Client } from "../../client/tools/client.ts";
import { isClientError } from "../../client/client-error.ts";
import { methods } from "../../client/methods.ts";
import { ClusterHistory } from "../history/cluster-history.ts";
import { type KeyRange, prefixRange } from "../history/history.ts";
import { defaultEtcdPrefix, parseRegistryKey } from "../kubernetes/registry-key.ts";
import { reasons } from "../../wire/errors.ts";

export interface Scope {
  readonly range: KeyRange;
  readonly filter: ((key: Uint8Array) => boolean) | undefined;
  /** The API server's `--etcd-prefix`. */
  readonly etcdPrefix: string;
  /** Set when the scope is a namespace. */
  readonly namespace: { readonly name: string; readonly key: string } | undefined;
}

export const keyText = (key: Uint8Array): string => asBuffer(key).toString("latin1");
export const keyBytes = (key: string): Uint8Array => Buffer.from(key, "latin1");

export function prefixScope(prefix: Uint8Array, etcdPrefix: string): Scope {
  return { range: prefixRange(prefix), filter: undefined, etcdPrefix, namespace: undefined };
}

/** The Namespace object and every object in it. */
export function namespaceScope(name: string, etcdPrefix: string): Scope {
  const namespace = { name, key: `${etcdPrefix}/namespaces/${name}` };
  const filter = (bytes: Uint8Array): boolean => {
    const key = keyText(bytes);
    return key === namespace.key || parseRegistryKey(key, etcdPrefix)?.namespace === name;
  };
  return { range: prefixRange(keyBytes(`${etcdPrefix}/`)), filter, etcdPrefix, namespace };
}

/** The API server creates this key, and does not allow its deletion. */
const landmark = "/namespaces/kube-system";
const prefixDepthMax = 8;

/** The `--etcd-prefix` of the Kubernetes cluster that contains a key prefix; the default if there is none. */
export async function etcdPrefixAbove(client: Client, prefix: Uint8Array, timeoutMs: number): Promise<string> {
  const segments = keyText(prefix).split("/").slice(0, prefixDepthMax);
  for (let count = segments.length; count > 0; count--) {
    const candidate = segments.slice(0, count).join("/");
    if (await exists(client, candidate + landmark, timeoutMs)) return candidate;
  }
  return defaultEtcdPrefix;
}

/** The `--etcd-prefix` of the only Kubernetes cluster in the store. @throws {Error} if there are several. */
export async function findEtcdPrefix(client: Client, timeoutMs: number): Promise<string> {
  if (await exists(client, defaultEtcdPrefix + landmark, timeoutMs)) return defaultEtcdPrefix;
  const all = prefixRange(keyBytes("/"));
  const found: string[] = [];
  try {
    const history = await ClusterHistory.open(client, all.key, timeoutMs);
    const filter = (key: Uint8Array): boolean => keyText(key).endsWith(landmark);
    for await (const { key } of history.read(all, history.newest, { filter, keysOnly: true })) {
      found.push(keyText(key).slice(0, -landmark.length));
    }
  } catch (error) {
    if (!isClientError(error, reasons.permissionDenied.message)) throw error;
  }
  if (found.length > 1) {
    throw new Error(`there are several Kubernetes clusters (${found.join(", ")}); select one with --etcd-prefix`);
  }
  return found[0] ?? defaultEtcdPrefix;
}

async function exists(client: Client, key: string, timeoutMs: number): Promise<boolean> {
  try {
    return (await client.call(methods.range, { key: keyBytes(key), countOnly: true }, { timeoutMs })).count > 0n;
  } catch (error) {
    if (isClientError(error, reasons.permissionDenied.message)) return false;
    throw error;
  }
}
