/**
 * Resolves kubectl's names, such as `deployment/web`, to keys. Only the store is read: no API server is needed.
 *
 * Such a word is also a valid key. With a namespace it is always a name. Without one it stays a key unless the store holds a
 * Kubernetes cluster, and no key of its history begins with the type and a slash.
 */
import { emptyBytes } from "../../base/bytes.ts";
import { isClientError } from "../../client/client-error.ts";
import { reasons } from "../../wire/errors.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { decodeStored } from "../kubernetes/decode.ts";
import type { Decryptor } from "../kubernetes/encryption-config.ts";
import type { Layout } from "../kubernetes/layout.ts";
import {
  builtInResources,
  customResource,
  definitionsPath,
  fullName,
  type Resource,
  resourcesNamed,
} from "../kubernetes/resources.ts";
import { ClusterHistory } from "./cluster-history.ts";
import { findLayout, type LayoutHints, SeveralClustersError } from "./find-layout.ts";
import { type History, historyBefore, type KeyRange, type KeySelection, prefixRange } from "./history.ts";
import { Past } from "./past.ts";
import { keyBytes, keyText } from "./scope.ts";

export interface NamesOptions {
  /** Several histories are searched in order. */
  readonly source: History | readonly History[] | Past;
  /** Revisions that the command reads. A backup is searched at these; by default, where the cluster's history begins. */
  readonly revisions?: readonly bigint[] | undefined;
  readonly hints: LayoutHints;
  /** For definitions that are encrypted at rest. */
  readonly decryptor: Decryptor | undefined;
  /** Receives a note on how a word was understood. */
  readonly report: (message: string) => void;
}

const namePattern = /^([A-Za-z][A-Za-z\d.-]*)\/([^/]+)$/;

/** Whether a word has the form `TYPE/NAME`. */
export function mayBeName(word: string): boolean {
  return namePattern.test(word);
}

export class Names {
  readonly #options: NamesOptions;
  /** By type, whether its words are keys. */
  readonly #areKeys = new Map<string, Promise<boolean>>();
  readonly #resources = new Map<string, Resource>();
  readonly #seenDefinitions = new Set<string>();
  #layout: Promise<Layout> | undefined;
  #hasUnreadDefinitions = false;

  constructor(options: NamesOptions) {
    this.#options = options;
  }

  /** The history that shows where the objects are now. */
  async newestHistory(): Promise<History> {
    for await (const history of this.#histories()) return history;
    throw new Error("the backup has none of these revisions");
  }

  /** @throws {SeveralClustersError} */
  layout(): Promise<Layout> {
    return (this.#layout ??= this.newestHistory().then((history) => findLayout(history, this.#options.hints)));
  }

  /** The key of the object that a word names. Undefined if the word is itself a key. @throws {Error} for an unknown or ambiguous type. */
  async keyOf(word: string, namespace: string | undefined): Promise<string | undefined> {
    const [, type, name] = namePattern.exec(word) ?? [];
    if (type === undefined) return undefined;
    const isKey = (): Promise<boolean> => this.#isKey(word, type, name);
    if (namespace === undefined && (await this.#areKeys.getOrInsertComputed(type, isKey))) return undefined;
    return this.#objectKey(await this.resource(type), namespace, name);
  }

  /** @param type - as kubectl accepts it. @throws {Error} for an unknown or ambiguous type. */
  async resource(type: string): Promise<Resource> {
    const filter = (key: Uint8Array): boolean => !this.#seenDefinitions.has(keyText(key));
    for await (const history of this.#histories({
      range: prefixRange(keyBytes(await this.#definitionsPrefix())),
      filter,
    })) {
      const resource = await this.#findResource(type, history);
      if (resource !== undefined) return resource;
    }
    // The path follows from the full name. Only the group of a custom resource has a dot, as a rule.
    const isFull = /^[a-z][a-z\d-]*(\.[a-z\d-]+){2,}$/.test(type) && !type.endsWith(".k8s.io");
    if (!isFull) throw new Error(this.#unknown(type));
    const resource = customResource(type, undefined);
    this.#options.report(`No definition of ${type} was found, so its keys are assumed below ${resource.path}/.`);
    return resource;
  }

  async #isKey(word: string, type: string, name: string): Promise<boolean> {
    const { report } = this.#options;
    const newest = await this.newestHistory();
    if (await hasKeys(newest, prefixRange(keyBytes(word)))) return true;
    try {
      const { etcdPrefix } = await this.layout();
      if (!(await hasKeys(newest, prefixRange(keyBytes(`${etcdPrefix}/`))))) return true;
    } catch (error) {
      if (!(error instanceof SeveralClustersError)) throw error;
      report(`${word} is read as a key, because ${error.message}.`);
      return true;
    }
    let resource: Resource | undefined;
    const range = prefixRange(keyBytes(`${type}/`));
    for await (const history of this.#histories({ range })) {
      if (await hadKeys(history, range)) {
        if (resourcesNamed(type, builtInResources()).length > 0) {
          report(`${word} is read as a key, because keys begin with ${type}/. With --namespace it names an object.`);
        }
        return true;
      }
      resource ??= await this.#findResource(type, history);
      const key = resource && keyBytes(await this.#objectKey(resource, undefined, name));
      if (key !== undefined && (await hadKeys(history, { key, rangeEnd: emptyBytes }))) return false;
    }
    if (resource === undefined) report(`${word} is read as a key, because ${this.#unknown(type)}.`);
    return resource === undefined;
  }

  /** As in kubectl, the namespace is `default` unless given, and is ignored for a cluster-scoped resource. */
  async #objectKey({ path, isNamespaced }: Resource, namespace: string | undefined, name: string): Promise<string> {
    const place = (isNamespaced ?? namespace !== undefined) ? [namespace ?? "default"] : [];
    return [(await this.layout()).etcdPrefix, path, ...place, name].join("/");
  }

  /** As in kubectl, a built-in resource wins over a custom one, except that its short name yields to a full name. */
  async #findResource(type: string, history: History): Promise<Resource | undefined> {
    const word = type.toLowerCase().split(".", 1)[0];
    const builtIn = resourcesNamed(type, builtInResources()).at(0);
    if (this.#resources.has(type)) return this.#resources.get(type);
    if (builtIn !== undefined && !builtIn.shortNames.includes(word)) return builtIn;
    const base = await this.#definitionsPrefix();
    const defined = new Map<string, Resource>();
    const add = (kv: KeyValue): void => {
      const decoded = decodeStored(kv, this.#options.decryptor);
      const [key, object] = [keyText(kv.key), "object" in decoded ? decoded.object : undefined];
      this.#hasUnreadDefinitions ||= decoded.format === "encrypted";
      this.#seenDefinitions.add(key);
      defined.set(key, customResource(key.slice(base.length), object));
    };
    const matches = (): Resource[] => resourcesNamed(type, [...defined.values()]);
    // Definitions are large, and the key of nearly every match begins with the word.
    for await (const kv of permitted(history.read(prefixRange(keyBytes(base + word)), history.newest))) add(kv);
    if (builtIn !== undefined) return matches().find(({ shortNames }) => !shortNames.includes(word)) ?? builtIn;
    const [all, filter] = [prefixRange(keyBytes(base)), (key: Uint8Array) => !defined.has(keyText(key))];
    for await (const kv of permitted(history.read(all, history.newest, { filter }))) add(kv);
    if (matches().length === 0) await visitDeleted(history, all, filter, add);
    const [found, ...others] = matches();
    if (others.length > 0) throw new Error(`${type} is ambiguous: use ${matches().map(fullName).sort().join(" or ")}`);
    if (found !== undefined) this.#resources.set(type, found);
    return found;
  }

  async #definitionsPrefix(): Promise<string> {
    return `${(await this.layout()).etcdPrefix}/${definitionsPath}/`;
  }

  #unknown(type: string): string {
    const advice = this.#hasUnreadDefinitions
      ? "some definitions are encrypted, so pass --encryption-config or use the plural"
      : "for a custom resource whose definition is gone, use PLURAL.GROUP";
    return `no resource type is named ${type}; ${advice}`;
  }

  /** Newest first. One from a backup is rebuilt when it is requested. @param missing - older backups are read only for these. */
  async *#histories(missing?: KeySelection): AsyncIterable<History> {
    const { source, revisions = [] } = this.#options;
    if (!(source instanceof Past)) return yield* [source].flat();
    const { archive } = source;
    const cluster = archive?.selectsOtherHistory === true ? undefined : source.cluster;
    if (cluster !== undefined) yield cluster;
    if (archive === undefined) return;
    if (revisions.length === 0 && cluster !== undefined) {
      for (let history = await historyBefore(archive, cluster.oldest); history !== undefined;) {
        yield history;
        // The archive's note on absent keys is for the command's own search.
        const { ignored } = archive;
        history = await historyBefore(archive, history.oldest, missing);
        archive.ignored = ignored;
      }
      return;
    }
    let oldest = cluster?.oldest ?? Infinity;
    const wanted = revisions.toSorted((a, b) => Number(b - a));
    for (const revision of wanted.length > 0 ? wanted : [await source.newest()]) {
      const history = revision < oldest ? await archive.historyUpTo(revision, wanted.at(-1)) : undefined;
      if (history === undefined) continue;
      oldest = history.oldest;
      yield history;
    }
  }
}

async function hasKeys(history: History, range: KeyRange): Promise<boolean> {
  return !(await isEmpty(permitted(history.read(range, history.newest, { keysOnly: true, keysWanted: 1 }))));
}

async function hadKeys(history: History, range: KeyRange): Promise<boolean> {
  if (await hasKeys(history, range)) return true;
  if (history instanceof ClusterHistory) return !(await isEmpty(permitted(history.revisionsBeforeDeletions(range))));
  let hasChanged = false;
  await history.replay(range, history.oldest, history.newest, () => (hasChanged = true));
  return hasChanged;
}

/** Visits a value of each key that was deleted, and perhaps of others. */
async function visitDeleted(
  history: History,
  range: KeyRange,
  filter: (key: Uint8Array) => boolean,
  visit: (kv: KeyValue) => void,
): Promise<void> {
  if (history instanceof ClusterHistory) {
    for await (const revision of permitted(history.revisionsBeforeDeletions(range))) {
      for await (const kv of history.read(range, revision, { filter })) visit(kv);
    }
  } else if (history.oldest < history.newest) {
    for await (const kv of history.read(range, history.oldest, { filter })) visit(kv);
    await history.replay(range, history.oldest, history.newest, ({ kv }) => kv && visit(kv));
  }
}

/** Nothing, if the user may not read it. */
async function* permitted<Item>(items: AsyncIterable<Item>): AsyncIterable<Item> {
  try {
    yield* items;
  } catch (error) {
    if (!isClientError(error, reasons.permissionDenied.message)) throw error;
  }
}

async function isEmpty(items: AsyncIterable<unknown>): Promise<boolean> {
  for await (const _ of items) return false;
  return true;
}
