/** Turns a prefix or a name, and the flags of `scope-flags.ts` into a scope. */
import { readFileSync, statSync } from "node:fs";
import { bytesOf } from "../../../base/escaped-bytes.ts";
import { findLayout } from "../../../tools/history/find-layout.ts";
import { type KeyRange, prefixRange } from "../../../tools/history/history.ts";
import type { Names } from "../../../tools/history/names.ts";
import {
  keyBytes,
  keysScope,
  keyText,
  namespaceScope,
  prefixScope,
  type Scope,
  withResources,
} from "../../../tools/history/scope.ts";
import { soleLayout } from "../../../tools/kubernetes/layout.ts";
import { variableOf } from "../../etcdctl/global-flags.ts";
import type { Invocation } from "../../shared/command.ts";
import { badArguments } from "../../shared/failure.ts";
import { readNameFlags, type Source } from "./read-names.ts";

export interface ScopeRequest {
  /** A key that a user who may read the scope may read too, with which to open the cluster's history. */
  readonly firstKey: Uint8Array;
  /** The range of the scope, as far as the command line shows it. A user who may read only the scope may read this. */
  readonly range: KeyRange;
  /** @param source - shows where Kubernetes' objects are, and defines their names. @param revisions - that the command reads. */
  resolve(source: Source, revisions?: readonly bigint[]): Promise<Scope>;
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
  const words = [...args.map((prefix) => keyText(bytesOf(prefix))), ...keys];
  const kinds = flags.list("kind");
  const isMissing = words.length === 0 && kinds.length === 0 && !flags.changed("namespace");
  if (args.length + Number(keys.length > 0) > 1 || (isMissing && !isOptional) || words.includes("")) {
    throw badArguments("select keys with either one prefix or name, or --key, or --namespace, or --kind");
  }
  if (flags.changed("kind") && (kinds.length === 0 || kinds.includes("")))
    throw badArguments("--kind needs a resource type");
  const request = readNameFlags(invocation, words);
  const { namespace, etcdPrefix } = request;

  const select = async (names: Names): Promise<Scope> => {
    if (words.length === 0 && namespace !== undefined) return namespaceScope(namespace, await names.layout());
    if (words.length === 0 && kinds.length > 0) {
      const layout = await names.layout();
      return prefixScope(keyBytes(`${layout.etcdPrefix}/`), layout);
    }
    const named: (string | undefined)[] = [];
    for (const word of words) named.push(await names.keyOf(word, namespace));
    const selected = words.map((word, at) => named[at] ?? word);
    const layout = await findLayout(await names.newestHistory(), { etcdPrefix, key: selected.at(0) ?? "" });
    if (keys.length === 0 && named[0] === undefined) return prefixScope(keyBytes(selected.at(0) ?? ""), layout);
    return keysScope(selected, layout, { isExact: keys.length > 0 });
  };
  const givenRange = (): KeyRange => {
    if (!isMissing && (namespace !== undefined || words.length === 0)) return prefixRange(request.firstKey);
    if (keys.length === 0) return prefixRange(keyBytes(words.at(0) ?? ""));
    return keysScope(keys, soleLayout(""), { isExact: true }).range;
  };
  return {
    firstKey: givenRange().key,
    range: givenRange(),
    async resolve(source, revisions) {
      const names = request.namesIn(source, revisions);
      const scope = await select(names);
      const paths: string[] = [];
      for (const kind of kinds) paths.push((await names.resource(kind)).path);
      return paths.length === 0 ? scope : withResources(scope, paths);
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
