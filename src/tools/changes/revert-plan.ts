/**
 * Decides how each change is reverted. Every step names the version that it replaces, and is carried out only on that version.
 * So a revert overwrites no write that its plan did not show.
 */
import { messageOf } from "../../base/errors.ts";
import { humanSize } from "../../base/human-size.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import type { History } from "../history/history.ts";
import { isGap, type Past } from "../history/past.ts";
import { keyText, type Scope } from "../history/scope.ts";
import { fieldAt } from "../kubernetes/json.ts";
import { managersOf } from "../kubernetes/manager.ts";
import { parseRegistryKey } from "../kubernetes/registry-key.ts";
import { allocations } from "../undelete/object-facts.ts";
import { apiRequestFor } from "./api-request.ts";
import type { ChangeSet } from "./change-set.ts";
import { isSameVersion, rangeAround, readKeys } from "./collect-versions.ts";
import type { Change } from "./key-change.ts";
import type { Write } from "./key-writes.ts";
import { hasSameContent, isTerminating, ownerOf, Version } from "./version.ts";

export interface Step {
  /** `put` and `delete` write plain keys. `replace` and `remove` are requests to the API server. */
  readonly action: "put" | "delete" | "undelete" | "replace" | "remove";
  readonly change: Change;
  /** The earlier version; undefined if the key was absent. */
  readonly target: KeyValue | undefined;
  /** The version that the step replaces. */
  readonly live: KeyValue | undefined;
  /** The revision of the latest write after the window, if the step overwrites one. */
  readonly overwrites: bigint | undefined;
}

export type SkipReason =
  | "changed-later"
  | "changed-since-plan"
  | "other-manager"
  | "leased"
  | "lease-expired"
  | "too-large"
  | "terminating"
  | "has-contents"
  | "owner-changed"
  | "owned"
  | "unreadable"
  | "no-manifest";

export interface Skipped {
  readonly change: Change;
  readonly reason: SkipReason;
  readonly detail?: string;
}

export interface RevertPlan {
  readonly steps: readonly Step[];
  /** The earlier versions of what was deleted with the restored owners, and of owners that an earlier run has restored. */
  readonly companions: readonly KeyValue[];
  readonly skipped: readonly Skipped[];
  /** Keys that a controller or the API server maintains. */
  readonly left: readonly string[];
  /** Keys that have their earlier content. */
  readonly revertedCount: number;
}

export interface PlanOptions {
  /** With the decryptor. */
  readonly scope: Scope;
  readonly manager: string | undefined;
  /** Also reverts keys with writes after the window or of other managers, and created keys that have a lease. */
  readonly overwrites: boolean;
  readonly detachLeases: boolean;
}

export interface Present {
  /** Read at its newest revision. */
  readonly cluster: History;
  readonly isLeaseAlive: (lease: bigint) => Promise<boolean>;
  /** @param keys - absent both at the end of the window and now. @returns the last creation of those that existed in between. */
  readonly findRecreated: (keys: ReadonlySet<string>) => Promise<ReadonlyMap<string, bigint>>;
}

/** The versions are stored, not decoded, because the plan is held in memory. */
interface Item {
  readonly change: Change;
  readonly target: KeyValue | undefined;
  /** At the end of the window. */
  readonly last: KeyValue | undefined;
  /** A write in the change is not known to be the selected manager's. */
  readonly isShared: boolean;
  /** It has an owner that cannot be relied on to restore it. */
  readonly isOwned?: boolean;
  /** Dependents that were deleted with it. */
  readonly dependents: readonly Item[];
}

const valueBytesMax = 2 ** 29;
const keysMax = 250_000;
/** No precondition protects what Kubernetes deletes with these. */
const containers = new Set([
  "namespaces",
  "apiextensions.k8s.io/customresourcedefinitions",
  "persistentvolumeclaims",
  "persistentvolumes",
]);

/** Changes nothing. @throws {Error} if the plan would be too large. */
export async function planRevert(changes: ChangeSet, present: Present, options: PlanOptions): Promise<RevertPlan> {
  const { items, left, skipped } = readItems(changes, options);
  const keys = new Set(items.flatMap((item) => [item, ...item.dependents]).map(({ change }) => change.key));
  const live = new Map<string, KeyValue>();
  for await (const kv of readKeys(present.cluster, keys, present.cluster.newest)) live.set(keyText(kv.key), kv);
  const recreated = await present.findRecreated(new Set(keys.values().filter((key) => !live.has(key))));
  const leases = new Set([0n]);
  for (const lease of new Set(items.map(({ target }) => target?.lease ?? 0n)))
    if (lease !== 0n && (await present.isLeaseAlive(lease))) leases.add(lease);

  const steps: Step[] = [];
  const companions: KeyValue[] = [];
  let revertedCount = 0;
  for (const item of items) {
    const { change, target, dependents } = item;
    const decision = decide(item, live.get(change.key), { recreatedAt: recreated.get(change.key), leases }, options);
    if (decision === "reverted") revertedCount++;
    else if ("reason" in decision) skipped.push(decision);
    else steps.push(decision);
    const isBack = decision === "reverted" || ("action" in decision && decision.action === "undelete");
    if (decision === "reverted" && target !== undefined && dependents.length > 0) companions.push(target);
    for (const dependent of dependents) {
      if (isBack && !recreated.has(dependent.change.key)) companions.push(dependent.target!);
      else left.push(dependent.change.key);
    }
  }
  return { steps, companions, skipped, left, revertedCount };
}

/** Finds creations in the known history after a revision. */
export async function findRecreated(
  past: Past,
  after: bigint,
  keys: ReadonlySet<string>,
): Promise<Map<string, bigint>> {
  const created = new Map<string, bigint>();
  const newest = await past.newest();
  if (keys.size === 0 || after >= newest) return created;
  for await (const part of past.between(after, newest)) {
    if (isGap(part)) continue;
    await part.replay(rangeAround(keys), part.oldest, part.newest, ({ key, kv }) => {
      if (kv !== undefined && kv.createRevision > after && keys.has(keyText(key)))
        created.set(keyText(key), kv.createRevision);
    });
  }
  return created;
}

function readItems(changes: ChangeSet, options: PlanOptions): { items: Item[]; left: string[]; skipped: Skipped[] } {
  const items: Item[] = [];
  const left: string[] = [];
  const skipped: Skipped[] = [];
  let [bytes, count] = [0, 0];
  const kept = (item: Item): Item => {
    bytes += (item.target?.value.length ?? 0) + (item.last?.value.length ?? 0);
    if (bytes <= valueBytesMax && ++count <= keysMax) return item;
    throw new Error(
      `more than ${keysMax} keys or ${humanSize(valueBytesMax)} were changed; select fewer, or use "quorate restore"`,
    );
  };
  for (const { change: top, dependents } of changes.groups()) {
    /** The dependents of the group's top, if that was deleted and may be restored. */
    let deleted: Item[] | undefined;
    for (const change of top === undefined ? dependents : [top, ...dependents]) {
      const { before, after, isShared } = endsOf(changes.allWrites(change), options.manager);
      if (hasSameContent(before, after)) continue;
      const item = { change, target: before?.kv, last: after?.kv, isShared, dependents: [] };
      const owners = [before, after].flatMap((side) => (side ? [ownerOf(side)] : []));
      const isControlled = owners.some((owner) => owner?.isController === true);
      const isNamed = options.scope.keys?.has(change.key) === true;
      const isOwned = owners.map((owner) => owner !== undefined && (isControlled || !isNamed));
      const isDeleted = change.type === "deleted" || change.type === "terminating";
      if (isMaintained(change.key, options.scope)) left.push(change.key);
      else if (!isOwned.includes(true)) {
        if (change === top && isDeleted) deleted = item.dependents;
        items.push(kept(item));
      } else if (isOwned.includes(false)) skipped.push({ change, reason: "owner-changed" });
      else if (deleted !== undefined && isDeleted) deleted.push(kept(item));
      // The garbage collector deletes a created dependent with its created owner.
      else if (isControlled ? !isNamed || top !== undefined : change.type === "created" && top?.type === "created")
        left.push(change.key);
      else items.push(kept({ ...item, isOwned: true }));
    }
  }
  return { items, left, skipped };
}

function endsOf(writes: Iterable<Write>, manager: string | undefined) {
  let first: Write | undefined;
  let after: Version | undefined;
  let isShared = false;
  for (const write of writes) {
    first ??= write;
    after = write.after;
    if (manager === undefined || write.routine !== undefined || write.manager === manager) continue;
    // No deletion has a known manager, and controllers finish it.
    const isManaged = isTerminating(write.before) || managersOf(write.before?.object).includes(manager);
    isShared ||= !isManaged || (after !== undefined && !isTerminating(after));
  }
  return { before: first?.before, after, isShared };
}

/** The API server's allocation records, and the key with which API servers take turns to compact. */
function isMaintained(key: string, { etcdPrefix }: Scope): boolean {
  return key === "compact_rev_key" || allocations.has(parseRegistryKey(key, etcdPrefix)?.resource ?? "");
}

function decide(
  item: Item,
  stored: KeyValue | undefined,
  { recreatedAt, leases }: { readonly recreatedAt: bigint | undefined; readonly leases: ReadonlySet<bigint> },
  options: PlanOptions,
): Step | Skipped | "reverted" {
  const { change } = item;
  const isDetached = item.target !== undefined && options.detachLeases && !leases.has(item.target.lease);
  const earlier = isDetached ? { ...item.target, lease: 0n } : item.target;
  const [target, last, live] = [earlier, item.last, stored].map((kv) => kv && new Version(kv, options.scope));
  const skip = (reason: SkipReason, detail?: string): Skipped => ({ change, reason, ...(detail && { detail }) });
  if (hasSameContent(target, live) || (target === undefined && isTerminating(live))) return "reverted";
  if (item.isOwned === true) return skip("owned");
  if (isTerminating(live) || isTerminating(target)) return skip("terminating");
  const isDeletionDone = live === undefined && (last === undefined || isTerminating(last));
  const isLater = isDeletionDone ? recreatedAt !== undefined : !isUnchanged(last, live);
  const laterRevision = stored?.modRevision ?? recreatedAt;
  if (isLater && !options.overwrites)
    return skip("changed-later", laterRevision === undefined ? "deleted" : `at revision ${laterRevision}`);
  // The managers of an encrypted object are unknown.
  if (options.manager !== undefined && (target ?? live)?.isOpaque === true) return skip("unreadable");
  if (item.isShared && !options.overwrites) return skip("other-manager");
  const step = (action: Step["action"]): Step => ({
    action,
    change,
    target: earlier,
    live: stored,
    overwrites: isLater ? (laterRevision ?? 0n) : undefined,
  });

  if (live === undefined) return step("undelete");
  // Deleting a lock would give it a second holder.
  if (target === undefined && live.kv.lease !== 0n && !options.overwrites) return skip("leased");
  if (live.isOpaque || target?.isOpaque === true) return skip("unreadable");
  if (live.object === undefined && target?.object === undefined) {
    if (target === undefined) return step("delete");
    return leases.has(target.kv.lease) ? step("put") : skip("lease-expired");
  }
  const resource = parseRegistryKey(change.key, options.scope.etcdPrefix)?.resource ?? "";
  if (target === undefined && containers.has(resource)) return skip("has-contents");
  try {
    apiRequestFor(target, live, options.scope);
  } catch (error) {
    return skip("no-manifest", messageOf(error));
  }
  return step(target === undefined ? "remove" : "replace");
}

/** Whether nothing but a status was written between two versions. */
export function isUnchanged(earlier: Version | undefined, later: Version | undefined): boolean {
  if (isSameVersion(earlier?.kv, later?.kv)) return true;
  if (earlier?.object === undefined || later?.object?.["status"] === undefined) return false;
  const [before, after] = [earlier, later].map(({ object }) => fieldAt(object, "metadata", "generation"));
  return earlier.kv.createRevision === later.kv.createRevision && before === after && hasSameContent(earlier, later);
}
