/** Turns a prefix and the flags of `scope-flags.ts` into a scope. */
import { readFileSync, statSync } from "node:fs";
import { bytesOf } from "../../../base/escaped-bytes.ts";
import { findLayout } from "../../../tools/history/find-layout.ts";
import type { History } from "../../../tools/history/history.ts";
import { keyBytes, keysScope, keyText, namespaceScope, prefixScope, type Scope } from "../../../tools/history/scope.ts";
import { jsonText } from "../../../tools/kubernetes/json.ts";
import { normalizeEtcdPrefix } from "../../../tools/kubernetes/registry-key.ts";
import { variableOf } from "../../etcdctl/global-flags.ts";
import type { Invocation } from "../../shared/command.ts";
import { badArguments } from "../../shared/failure.ts";

export interface ScopeRequest {
  /** A key that a user who may read the scope may read too, with which to open the cluster's history. */
  readonly firstKey: Uint8Array;
  /** @param history - shows where Kubernetes' objects are. */
  resolve(history: History): Promise<Scope>;
}

const keyFileBytesMax = 1 << 20;

/**
 * Call it once, before `openContext`, because it leaves only the TLS key in `--key`.
 *
 * @param isOptional - without a selection, the scope is the whole store.
 */
export function readScope(invocation: Invocation, { isOptional }: { readonly isOptional: boolean }): ScopeRequest {
  const { args, flags } = invocation;
  const keys = takeSelectedKeys(invocation).map((key) => keyText(bytesOf(key)));
  const namespace = flags.changed("namespace") ? flags.text("namespace") : undefined;
  const count = args.length + Number(keys.length > 0) + Number(namespace !== undefined);
  if (count > 1 || (count === 0 && !isOptional) || [...args, ...keys].includes("")) {
    throw badArguments("select keys with either one prefix, or --key, or --namespace");
  }
  if (namespace !== undefined && !/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/.test(namespace)) {
    throw badArguments(`${jsonText(namespace)} is not the name of a namespace: use lowercase letters, digits and "-"`);
  }
  const etcdPrefix = flags.changed("etcd-prefix")
    ? normalizeEtcdPrefix(keyText(bytesOf(flags.text("etcd-prefix"))))
    : undefined;
  const key = count === 0 ? "" : (keys.at(0) ?? args.map((prefix) => keyText(bytesOf(prefix))).at(0));
  return {
    firstKey: keyBytes(key === "" ? "\0" : (key ?? `${etcdPrefix ?? "/registry"}/`)),
    async resolve(history) {
      const layout = await findLayout(history, { etcdPrefix, key });
      if (namespace !== undefined) return namespaceScope(namespace, layout);
      return keys.length > 0 ? keysScope(keys, layout, { isExact: true }) : prefixScope(keyBytes(key ?? ""), layout);
    },
  };
}

/** `--key` is also etcdctl's flag for the private key of `--cert`. */
function takeSelectedKeys({ flags, terminal: { environment } }: Invocation): string[] {
  const given = flags.take("key");
  const isSet = (name: string): boolean => (environment[variableOf(name)] ?? "") !== "";
  if (given.length === 0 || isSet("key") || !(flags.changed("cert") || isSet("cert"))) return given;
  const at = given.length === 1 ? 0 : given.findLastIndex(isPrivateKeyFile);
  if (at < 0)
    throw badArguments("the client certificate needs its private key, but no --key names a readable PEM file");
  flags.set("key", given[at]);
  return given.toSpliced(at, 1);
}

function isPrivateKeyFile(path: string): boolean {
  try {
    const stats = statSync(path);
    return stats.isFile() && stats.size <= keyFileBytesMax && readFileSync(path).includes("PRIVATE KEY-----");
  } catch {
    return false;
  }
}
