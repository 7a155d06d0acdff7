/** Reads the flags with which Kubernetes' names stand for keys. */
import { bytesOf } from "../../../base/escaped-bytes.ts";
import { mayBeName, Names, type NamesOptions } from "../../../tools/history/names.ts";
import { keyBytes, keyText } from "../../../tools/history/scope.ts";
import { jsonText } from "../../../tools/kubernetes/json.ts";
import { defaultEtcdPrefix, normalizeEtcdPrefix } from "../../../tools/kubernetes/registry-key.ts";
import type { Invocation } from "../../shared/command.ts";
import { badArguments } from "../../shared/failure.ts";
import { decryptorOf } from "../get/view-options.ts";

export type Source = NamesOptions["source"];

export interface NameFlags {
  readonly namespace: string | undefined;
  readonly etcdPrefix: string | undefined;
  /** A key that a user who may read Kubernetes' objects may read. */
  readonly firstKey: Uint8Array;
  /** @param revisions - that the command reads. */
  namesIn(source: Source, revisions?: readonly bigint[]): Names;
}

export interface KeyRequest {
  /** A key that a user who may read the key may read too, with which to open the cluster's history. */
  readonly firstKey: Uint8Array;
  /** @throws {Error} for an unknown or ambiguous type. */
  resolve(source: Source): Promise<Uint8Array>;
}

/** For a command that takes one key or name, and declares `nameFlags`. */
export function readKey(invocation: Invocation, argument: string): KeyRequest {
  const key = bytesOf(argument);
  const request = readNameFlags(invocation, [keyText(key)]);
  const { namespace } = request;
  return {
    firstKey: namespace === undefined ? key : request.firstKey,
    async resolve(source) {
      return keyBytes((await request.namesIn(source).keyOf(keyText(key), namespace)) ?? keyText(key));
    },
  };
}

/** @param words - the keys or names on the command line. @throws {CommandFailure} */
export function readNameFlags({ flags, terminal }: Invocation, words: readonly string[]): NameFlags {
  const namespace = flags.changed("namespace") ? flags.text("namespace") : undefined;
  if (namespace !== undefined && !/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/.test(namespace)) {
    throw badArguments(`${jsonText(namespace)} is not the name of a namespace: use lowercase letters, digits and "-"`);
  }
  if (namespace !== undefined && !words.every(mayBeName)) {
    throw badArguments("--namespace goes with a name such as deployment/web, not with a key or a prefix");
  }
  const etcdPrefix = flags.changed("etcd-prefix")
    ? normalizeEtcdPrefix(keyText(bytesOf(flags.text("etcd-prefix"))))
    : undefined;
  const decryptor = decryptorOf(flags);
  const report = (message: string): void => terminal.error.write(`${message}\n`);
  if (decryptor !== undefined) decryptor.onProblem = (problem) => report(`Warning: ${problem}.`);
  const hints = { etcdPrefix, key: words.find((word) => !mayBeName(word)) };
  return {
    namespace,
    etcdPrefix,
    firstKey: keyBytes(`${etcdPrefix ?? defaultEtcdPrefix}/`),
    namesIn: (source, revisions) => new Names({ source, revisions, hints, decryptor, report }),
  };
}
