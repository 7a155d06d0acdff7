/**
 * A model of `quorate undelete` for seeded tests: a workload that acts like Kubernetes and an application, a record of what it
 * did, and the invariants. The model knows each command of the workload, which undelete has to infer from the history.
 *
 *     const model = new UndeleteModel(random);
 *     await model.step(client);                       // any number of times, between other writes and compactions
 *     const request = model.drawRequest();
 *     model.check(request, await runUndelete(client, request, archive), { isHistoryComplete });
 */
import { prefixEnd } from "../../src/base/bytes.ts";
import { messageOf } from "../../src/base/errors.ts";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { Scheduler, SeededRandom, VirtualClock, VirtualDisk, VirtualDrive } from "../../src/platform/virtual/index.ts";
import type { SortSpace } from "../../src/offline/inspect/key-sorter.ts";
import { unlinkedFiles } from "../../src/offline/inspect/temporary-files.ts";
import { ClusterHistory } from "../../src/tools/history/cluster-history.ts";
import type { Archive } from "../../src/tools/history/history.ts";
import { Past } from "../../src/tools/history/past.ts";
import { soleLayout } from "../../src/tools/kubernetes/layout.ts";
import { defaultLimits } from "../../src/tools/undelete/batches.ts";
import { keyBytes, keysScope, keyText, namespaceScope, prefixScope } from "../../src/tools/history/scope.ts";
import { selectKeys } from "../../src/tools/undelete/selection.ts";
import { carryOut, isComplete, propose } from "../../src/tools/undelete/undelete.ts";

export interface UndeleteRequest {
  /** A key prefix if it starts with a slash, and otherwise a namespace. */
  readonly scope: string;
  readonly revision?: bigint;
  /** Names the keys instead, of which `scope` is a prefix. */
  readonly keys?: readonly string[];
  readonly deletedAt?: bigint;
  /** Carries out the plan. Report the result to `UndeleteModel.recordUndelete`. */
  readonly writes?: boolean;
}

export interface UndeleteResult {
  /** Set if the command refused; the other fields are then empty. */
  readonly error?: string;
  readonly isComplete: boolean;
  /** The values that it writes or would write. */
  readonly values: ReadonlyMap<string, string>;
  readonly skipped: ReadonlyMap<string, string>;
  /** The keys of each warning, by code. */
  readonly warnings: ReadonlyMap<string, readonly string[]>;
}

const timeoutMs = 30_000;

/** Moves every few keys to a file. */
export function tinySpace(): SortSpace {
  const disk = new VirtualDisk(new VirtualDrive({ seed: 1 }), new VirtualClock(new Scheduler()));
  return { createFile: unlinkedFiles(disk, "/keys"), limits: { tableBytes: 1000, runsPerMerge: 16 } };
}

/** @param archive - may be a copy in memory, which has no times. */
export function pastOf(cluster: ClusterHistory, archive?: Archive): Past {
  const timeless = archive && ("timeOf" in archive ? archive : { ...archive, timeOf: async () => undefined });
  return new Past({ cluster, archive: timeless as Past["archive"], space: tinySpace(), nowMs: 0 });
}

export async function runUndelete(
  client: Client,
  request: UndeleteRequest,
  archive?: Archive,
): Promise<UndeleteResult> {
  const { scope: name, revision, keys, deletedAt, writes = false } = request;
  const layout = soleLayout("/registry");
  const scope =
    keys !== undefined
      ? keysScope(keys, layout, { isExact: true })
      : name.startsWith("/")
        ? prefixScope(keyBytes(name), layout)
        : namespaceScope(name, layout);
  const options = {
    keepUids: true,
    detachLeases: false,
    limits: defaultLimits,
    timeoutMs,
    random: new SeededRandom(1),
  };
  try {
    const cluster = await ClusterHistory.open(client, scope.range.key, timeoutMs);
    const moment = revision === undefined ? { deletedAt } : { revision };
    const proposal = await propose(client, await selectKeys(scope, pastOf(cluster, archive), moment), options);
    const outcome = writes ? await carryOut(client, proposal, options, { isStale: false }) : undefined;
    if (outcome?.failure !== undefined) throw outcome.failure;
    const { plan, warnings } = proposal;
    return {
      isComplete: isComplete(proposal, outcome),
      values: new Map(plan.restored.map(({ key, value }) => [key, keyText(value!)])),
      skipped: new Map(plan.skipped.map(({ candidate, reason }) => [candidate.key, reason])),
      warnings: new Map(warnings.map(({ code, keys }) => [code, keys])),
    };
  } catch (error) {
    return { error: messageOf(error), isComplete: false, values: new Map(), skipped: new Map(), warnings: new Map() };
  }
}

interface State {
  /** Unique for each write by a user. */
  readonly data: number;
  readonly status: number;
  readonly isTerminating: boolean;
  readonly lease: bigint;
}

interface Change {
  readonly revision: bigint;
  readonly key: string;
  /** Undefined for a deletion. */
  readonly state: State | undefined;
  readonly actor: "user" | "controller";
  /** Equal for the changes of one command. */
  readonly command: number;
}

const namespaces = ["shop", "bank"];
const namespaceKey = (name: string): string => `/registry/namespaces/${name}`;
const objectKeys = (namespace: string): string[] =>
  [
    "secrets/*/db",
    // An API server encrypts all new values of a resource, or none.
    "serviceaccounts/*/sealed",
    "configmaps/*/a",
    "configmaps/*/b",
    "deployments/*/web",
    "deployments/*/api",
  ].map((path) => `/registry/${path.replace("*", namespace)}`);
const plainKeys = ["a", "b", "c", "d"].map((name) => `/app/${name}`);
const lockKeys = ["/app/lock/1", "/app/lock/2"];
const isEncrypted = (key: string): boolean => key.endsWith("/sealed");
const namespaceOf = (key: string): string | undefined => (key.startsWith("/app/") ? undefined : key.split("/")[3]);
const isIn = (scope: string, key: string): boolean =>
  scope.startsWith("/") ? key.startsWith(scope) : namespaceOf(key) === scope;

function encode(key: string, { data, status, isTerminating }: State): string {
  if (key.startsWith("/app/")) return String(data);
  if (isEncrypted(key)) return `k8s:enc:aescbc:v1:key1:${data}`;
  const [, , resource] = key.split("/");
  const metadata = {
    name: key.split("/").at(-1),
    deletionTimestamp: isTerminating ? "2026-01-01T00:00:00Z" : undefined,
  };
  const hasStatus = resource === "deployments" || resource === "namespaces";
  return JSON.stringify({
    apiVersion: "v1",
    kind: resource,
    metadata,
    data,
    status: hasStatus ? { status } : undefined,
  });
}

export class UndeleteModel {
  readonly #random: SeededRandom;
  /** Draws the requests that name keys or a deletion. */
  readonly #exact: SeededRandom | undefined;
  #changes: Change[] = [];
  #counter = 0;
  #command = 0;

  constructor(random: SeededRandom, exact?: SeededRandom) {
    this.#exact = exact;
    this.#random = random;
  }

  /** Runs one random command on keys below `/app/` and `/registry/`. @throws if a request fails; the model is then invalid. */
  async step(client: Client): Promise<void> {
    this.#command++;
    const namespace = this.#pick([namespaces[0], ...namespaces, undefined]);
    await (namespace === undefined ? this.#stepApplication(client) : this.#stepKubernetes(client, namespace));
  }

  /** Acquires or releases a lock. Its lease stays alive. */
  async stepLock(client: Client): Promise<void> {
    this.#command++;
    const key = this.#pick(lockKeys);
    if (this.#state(key) !== undefined) return this.#remove(client, [key], undefined, "controller");
    const { ID } = await client.call(methods.leaseGrant, { TTL: 1_000_000n });
    await this.#put(client, key, { data: ++this.#counter, status: 0, isTerminating: false, lease: ID }, "controller");
  }

  /** Forgets the changes after a revision, because the cluster was restored to it. */
  rewind(revision: bigint): void {
    this.#changes = this.#changes.filter((change) => change.revision <= revision);
  }

  drawRequest(): UndeleteRequest {
    const scope = this.#pick([
      "shop",
      "shop",
      "bank",
      "/app/",
      "/registry/configmaps/shop/",
      "/registry/secrets/shop/db",
    ]);
    const deletions = this.#changes.filter(({ key, state }) => state === undefined && key.startsWith("/app/"));
    const exact = this.#exact;
    if (deletions.length > 0 && exact?.below(4) === 0) {
      const [one, other] = [0, 1].map(() => deletions[exact.below(deletions.length)]);
      const kind = exact.below(3);
      if (kind === 0) return { scope: "/app/", keys: [one.key, other.key] };
      return { scope: "/app/", deletedAt: one.revision, ...(kind === 1 && { keys: [one.key] }) };
    }
    const isExplicit = this.#changes.length > 0 && this.#random.below(4) === 0;
    return isExplicit ? { scope, revision: this.#pick(this.#changes).revision } : { scope };
  }

  /** Records the keys that an undelete wrote. @throws {Error} if the cluster holds other values than its plan named. */
  async recordUndelete(client: Client, { values }: UndeleteResult): Promise<void> {
    const command = ++this.#command;
    for (const [key, value] of values) {
      const stored = (await client.call(methods.range, { key: keyBytes(key) })).kvs.at(0);
      if (stored === undefined || keyText(stored.value) !== value) throw new Error(`${key} was not written as planned`);
      const state = { ...this.#versionWith(key, value)!.state!, lease: stored.lease };
      this.#changes.push({ revision: stored.modRevision, key, state, actor: "user", command });
    }
    this.#changes.sort((a, b) => Number(a.revision - b.revision));
  }

  /**
   * @param isHistoryComplete - the cluster and the archive together hold every revision, so undelete may not plead otherwise.
   * @throws {Error} if the result violates an invariant.
   */
  check(request: UndeleteRequest, result: UndeleteResult, { isHistoryComplete }: { isHistoryComplete: boolean }): void {
    const isExact = request.keys !== undefined || request.deletedAt !== undefined;
    const problem = isExact
      ? this.#exactProblem(request, result, isHistoryComplete)
      : this.#problem(request, result, isHistoryComplete);
    if (problem === undefined) return;
    const lines = this.#changes
      .filter(({ key }) => isIn(request.scope, key))
      .map(
        ({ revision, key, state, command }) =>
          `${revision} #${command} ${key} ${state ? encode(key, state) : "deleted"}`,
      );
    const shown = JSON.stringify([result.error, ...result.values, ...result.skipped, ...result.warnings]);
    throw new Error(`undelete ${request.scope} at ${request.revision}: ${problem}\n${shown}\n${lines.join("\n")}`);
  }

  /** For named keys or a selected deletion, below `/app/`. */
  #exactProblem({ keys, deletedAt }: UndeleteRequest, result: UndeleteResult, isComplete: boolean): string | undefined {
    const { error, values, skipped, warnings } = result;
    if (error !== undefined)
      return !isComplete && /compacted|repository/.test(error) ? undefined : "refused without a reason";
    const isInDoubt = warnings.has("history-incomplete") || warnings.has("not-found");
    if (isInDoubt && (isComplete || result.isComplete))
      return "doubts a complete history, or calls the result complete";
    const own = this.#changes.filter(({ key }) => key.startsWith("/app/"));
    const asked = keys ?? own.filter(({ revision }) => revision === deletedAt).map(({ key }) => key);
    for (const key of asked.filter((each) => this.#state(each) === undefined)) {
      const last = own.findLast((it) => it.key === key && it.state && it.revision < (deletedAt ?? Infinity))!.state!;
      if (values.has(key) ? values.get(key) !== encode(key, last) && !isInDoubt : result.isComplete)
        return `${key} is not back with its value, although the result is complete`;
      if (!values.has(key) && !isInDoubt && !(last.lease !== 0n && skipped.has(key))) return `${key} is not restored`;
    }
    for (const key of values.keys()) {
      if (keys !== undefined && !keys.includes(key)) return `${key} was not named`;
      if (deletedAt === undefined || isInDoubt) continue;
      // A write separates two deletions.
      const writes = own.filter(({ actor, state }) => actor === "user" && state !== undefined).map((it) => it.revision);
      const after = writes.findLast((revision) => revision < deletedAt) ?? 0n;
      const before = writes.find((revision) => revision > deletedAt) ?? Infinity;
      const isWithin = (it: Change): boolean =>
        it.key === key && !it.state && it.revision > after && it.revision < before;
      if (!own.some(isWithin)) return `${key} belongs to another deletion`;
    }
    return undefined;
  }

  #problem({ scope, revision }: UndeleteRequest, result: UndeleteResult, isComplete: boolean): string | undefined {
    const { error, values, skipped, warnings } = result;
    const changes = this.#changes.filter(({ key }) => isIn(scope, key));
    const isTerminating = (at?: bigint): boolean => this.#state(namespaceKey(scope), at)?.isTerminating === true;
    const latest = latestDeletion(changes, scope);
    if (error !== undefined) {
      if (/terminating/.test(error) && (isTerminating() || (revision !== undefined && isTerminating(revision)))) return;
      if (/found no deleted key/.test(error) && latest === undefined) return;
      return !isComplete && /compacted|repository/.test(error) ? undefined : "refused without a reason";
    }
    if (isTerminating()) return "ran although the namespace is terminating";
    const isWarned = (code: string, key: string): boolean => warnings.get(code)?.includes(key) === true;
    const isInDoubt = warnings.has("history-incomplete");
    const mayBeSuperseded = isInDoubt || warnings.has("later-history-unread");
    if (isInDoubt && (isComplete || result.isComplete))
      return "doubts a complete history, or calls the result complete";

    for (const [key, value] of values) {
      const version = this.#versionWith(key, value);
      if (!isIn(scope, key) || this.#state(key) !== undefined) return `${key} exists or is outside the scope`;
      if (version?.state?.isTerminating !== false) return `${key} never had this value, or was terminating`;
      if (revision !== undefined && value !== encode(key, this.#state(key, revision) ?? version.state))
        return `${key} had another value at the revision`;
      const last = changes.findLast((it) => it.key === key && it.state !== undefined)!;
      if (last.state!.data !== version.state.data) {
        if (!mayBeSuperseded && !isWarned("superseded", key)) return `${key} has a superseded value, without a warning`;
        const usable = changes.findLast((it) => it.key === key && it.state?.isTerminating === false)!;
        const isAvoidable = revision === undefined && !isEncrypted(key) && usable.state!.data !== version.state.data;
        if (isAvoidable && !isInDoubt) return `${key} does not have its last value`;
      }
      const created = this.#creation(namespaceKey(namespaceOf(key) ?? ""));
      if (key !== namespaceKey(scope) && created > last.revision && !isWarned("namespace-recreated", key))
        return `${key} is from an earlier namespace, without a warning`;
      const deleted = changes.findLast((it) => it.key === key)!.revision;
      if (revision !== undefined && this.#state(key, revision) === undefined) return `${key} did not exist then`;
      if (revision === undefined && !isInDoubt && deleted < (latest?.earliest ?? 0n))
        return `${key} belongs to an older deletion`;
      if (last.state!.lease !== 0n && version === last && !isWarned("lease-alive", key))
        return `${key} gets its lease back, without a warning`;
      if (version === last && last.state!.lease !== 0n && isDeletedAlone(changes, key) && !isInDoubt)
        return `${key} may block the waiters of its lock`;
      if (revision === undefined && !isInDoubt && latest?.isLasting === true && isReleased(changes, key))
        return `${key} was released by its holder`;
    }

    const keys = changes.map(({ key }) => key);
    const asked =
      revision === undefined ? latest?.keys : keys.filter((key) => this.#state(key, revision) !== undefined);
    for (const key of revision === undefined && isInDoubt ? [] : (asked ?? [])) {
      const current = this.#state(key);
      if (values.has(key) || (current !== undefined && (revision !== undefined || !current.isTerminating))) continue;
      if (current !== undefined && (isWarned("deletion-unfinished", key) || skipped.has(key))) continue;
      const last = changes.findLast((it) => it.key === key && it.state && it.revision <= (revision ?? it.revision))!;
      const reasons = {
        "lease-expired": last.state!.lease !== 0n,
        released: last.state!.lease !== 0n && (!isComplete || revision !== undefined || isDeletedAlone(changes, key)),
        "deleted-later": revision === undefined && isReleased(changes, key),
        terminating: last.state!.isTerminating && (revision !== undefined || last.command !== latest?.command),
        "namespace-terminating": this.#state(namespaceKey(namespaceOf(key) ?? ""))?.isTerminating === true,
      };
      if (!Object.entries(reasons).some(([reason, holds]) => holds && skipped.get(key) === reason))
        return `${key} is neither restored nor skipped for a true reason`;
      if (result.isComplete && !["deleted-later", "terminating"].includes(skipped.get(key)!))
        return `${key} is skipped, but the result is called complete`;
    }
    return undefined;
  }

  async #stepApplication(client: Client): Promise<void> {
    const existing = plainKeys.filter((key) => this.#state(key) !== undefined);
    const choice = existing.length === 0 ? 0 : this.#random.below(8);
    if (choice < 4) {
      for (const key of this.#some(plainKeys)) await this.#write(client, key);
    } else if (choice === 4) {
      await this.#remove(client, [...existing, ...lockKeys.filter((key) => this.#state(key))], "/app/");
    } else if (choice === 5) {
      const { ID } = await client.call(methods.leaseGrant, { TTL: 1_000_000n });
      const key = this.#pick(plainKeys);
      await this.#put(client, key, { data: ++this.#counter, status: 0, isTerminating: false, lease: ID }, "controller");
      const { header } = await client.call(methods.leaseRevoke, { ID });
      this.#record(header?.revision, key, undefined, "controller");
    } else for (const key of this.#some(existing)) await this.#remove(client, [key]);
  }

  async #stepKubernetes(client: Client, namespace: string): Promise<void> {
    const own = namespaceKey(namespace);
    const keys = objectKeys(namespace);
    const existing = keys.filter((key) => this.#state(key) !== undefined);
    const active = existing.filter((key) => !this.#state(key)!.isTerminating);
    if (this.#state(own) === undefined) return this.#write(client, own);
    if (this.#state(own)!.isTerminating) return this.#finishNamespace(client, namespace);
    const choice = active.length === 0 ? 0 : this.#random.below(10);
    if (choice < 4) {
      for (const key of this.#some(keys)) await this.#write(client, key);
    } else if (choice < 6) {
      await this.#amend(client, own, { isTerminating: true }, "user");
      if (this.#random.below(4) > 0) await this.#finishNamespace(client, namespace);
    } else if (choice === 6) {
      for (const key of existing) if (!active.includes(key)) await this.#remove(client, [key], undefined, "controller");
    } else {
      for (const key of this.#some(active)) {
        await this.#deleteObject(client, key, "user", this.#random.below(6) > 0);
        await this.#updateStatus(client, namespace);
      }
    }
  }

  async #finishNamespace(client: Client, namespace: string): Promise<void> {
    const own = namespaceKey(namespace);
    this.#command = this.#changes.findLast(({ key }) => key === own)!.command;
    for (const key of objectKeys(namespace)) {
      if (this.#state(key) === undefined) continue;
      if (this.#random.below(4) === 0) await this.#write(client, key);
      await this.#updateStatus(client, namespace);
      await this.#deleteObject(client, key, "controller", true);
    }
    await this.#remove(client, [own], undefined, "controller");
    this.#command = Math.max(...this.#changes.map(({ command }) => command));
  }

  async #deleteObject(client: Client, key: string, actor: Change["actor"], finishes: boolean): Promise<void> {
    const hasFinalizer =
      !isEncrypted(key) && !this.#state(key)!.isTerminating && (!finishes || this.#random.below(3) === 0);
    if (!hasFinalizer) return this.#remove(client, [key], undefined, actor);
    await this.#amend(client, key, { isTerminating: true }, actor);
    if (this.#random.below(4) === 0) await this.#write(client, key);
    if (finishes) await this.#remove(client, [key], undefined, "controller");
  }

  async #updateStatus(client: Client, namespace: string): Promise<void> {
    const key = this.#pick(objectKeys(namespace).filter((each) => each.includes("/deployments/")));
    if (this.#state(key) !== undefined) await this.#amend(client, key, { status: ++this.#counter }, "controller");
  }

  #write(client: Client, key: string): Promise<void> {
    const state = { status: 0, isTerminating: false, ...this.#state(key), data: ++this.#counter, lease: 0n };
    return this.#put(client, key, state, state.isTerminating ? "controller" : "user");
  }

  #amend(client: Client, key: string, fields: Partial<State>, actor: Change["actor"]): Promise<void> {
    return this.#put(client, key, { ...this.#state(key)!, ...fields }, actor);
  }

  async #put(client: Client, key: string, state: State, actor: Change["actor"]): Promise<void> {
    const request = { key: keyBytes(key), value: keyBytes(encode(key, state)), lease: state.lease };
    this.#record((await client.call(methods.put, request)).header?.revision, key, state, actor);
  }

  async #remove(client: Client, keys: string[], prefix?: string, actor: Change["actor"] = "user"): Promise<void> {
    const key = keyBytes(prefix ?? keys[0]);
    const { header } = await client.call(methods.deleteRange, prefix ? { key, rangeEnd: prefixEnd(key) } : { key });
    for (const each of keys) this.#record(header?.revision, each, undefined, actor);
  }

  #record(revision: bigint | undefined, key: string, state: State | undefined, actor: Change["actor"]): void {
    this.#changes.push({ revision: revision!, key, state, actor, command: this.#command });
  }

  #state(key: string, revision?: bigint): State | undefined {
    return this.#changes.findLast((it) => it.key === key && it.revision <= (revision ?? it.revision))?.state;
  }

  /** The create revision of a key; 0 if it does not exist. */
  #creation(key: string): bigint {
    const changes = this.#changes.filter((it) => it.key === key);
    return changes[changes.findLastIndex(({ state }) => state === undefined) + 1]?.revision ?? 0n;
  }

  #versionWith(key: string, value: string): Change | undefined {
    return this.#changes.findLast((it) => it.key === key && it.state !== undefined && encode(key, it.state) === value);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)];
  }

  /** At least one item. */
  #some(items: readonly string[]): string[] {
    const certain = this.#pick(items);
    return items.filter((item) => item === certain || this.#random.below(2) === 0);
  }
}

function isDeletedAlone(changes: readonly Change[], key: string): boolean {
  const { revision } = changes.findLast((it) => it.key === key)!;
  return changes.filter((it) => it.revision === revision).length === 1;
}

/** Whether the key had a lease, and the request that last deleted it deleted no key without one. */
function isReleased(changes: readonly Change[], key: string): boolean {
  const { revision } = changes.findLast((it) => it.key === key)!;
  const hadLease = (deleted: Change): boolean =>
    changes.findLast((it) => it.key === deleted.key && it.revision < revision)?.state?.lease !== 0n;
  return changes.filter((it) => it.revision === revision).every(hadLease);
}

/**
 * The last command that began to delete keys without a lease. Undelete must restore `keys`. It cannot tell this command from
 * directly preceding ones, so it may also restore keys that were deleted at or after `earliest`.
 */
function latestDeletion(
  changes: readonly Change[],
  scope: string,
): { command: number; keys: string[]; earliest: bigint; isLasting: boolean } | undefined {
  const before = (change: Change): State | undefined =>
    changes.findLast((it) => it.key === change.key && it.revision < change.revision)?.state;
  const all = changes.filter(
    (it) => (it.state === undefined || it.state.isTerminating) && before(it)?.isTerminating === false,
  );
  const lasting = all.filter((it) => before(it)?.lease === 0n);
  const last = (lasting.length > 0 ? lasting : all).at(-1);
  if (last === undefined) return undefined;
  const isWrite = ({ actor, state }: Change): boolean => actor === "user" && state?.isTerminating === false;
  const lastWrite = changes.findLast((it) => isWrite(it) && it.revision < last.revision)?.revision ?? 0n;
  const beginnings = all.filter(({ command }) => command === last.command);
  if (beginnings[0].key !== namespaceKey(scope)) {
    // A prefix does not show the Namespace, so a write while it is terminating divides its deletion.
    const keys = beginnings.filter(({ revision }) => revision > lastWrite).map(({ key }) => key);
    return { command: last.command, keys, earliest: lastWrite, isLasting: lasting.length > 0 };
  }
  return {
    command: last.command,
    keys: beginnings.map(({ key }) => key),
    earliest: beginnings[0].revision,
    isLasting: true,
  };
}
