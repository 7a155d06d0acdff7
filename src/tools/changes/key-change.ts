/** Summarizes the writes of one key, and decides whether the selected manager made them. */
import { stringAt } from "../kubernetes/json.ts";
import { managersOf } from "../kubernetes/manager.ts";
import type { Write } from "./key-writes.ts";
import { hasSameContent, isTerminating, type Owner, ownerOf, type Version } from "./version.ts";

/**
 * How the key at the end differs from the key at the start. `terminating`: its deletion has begun. `transient`: it was created
 * and deleted. `changed-back`: it has its earlier content again.
 */
export type ChangeType = "created" | "changed" | "deleted" | "recreated" | "terminating" | "transient" | "changed-back";

/** Plain data, without values. */
export interface Change {
  /** One character for each byte. */
  readonly key: string;
  readonly type: ChangeType;
  /** Those of the last listed write. */
  readonly revision: number | undefined;
  readonly timeMs: number | undefined;
  /** In the order of their first writes. Null is an unknown manager. */
  readonly managers: readonly (string | null)[];
  readonly writeCount: number;
  /** Some of the writes lie in a gap, where they cannot be counted or told apart. */
  readonly isInGap: boolean;
  /** Set for a Kubernetes object that can be decoded. */
  readonly object: { readonly kind: string; readonly namespace: string; readonly name: string } | undefined;
  readonly owner: Owner | undefined;
  /** Where the log has the key's states, and how many writes precede the first listed one. */
  readonly head: number;
  readonly skippedWrites: number;
}

export interface KeySummary {
  /** The key, and the UIDs that its objects had. */
  readonly ids: readonly string[];
  readonly owner: Owner | undefined;
  /** Undefined if all writes are hidden. */
  readonly change: Change | undefined;
  /** False if a manager is selected, and none of the writes may be that manager's. */
  readonly isSelected: boolean;
}

interface Run {
  readonly first: Write;
  readonly skippedWrites: number;
  readonly managers: Set<string | null>;
  last: Write;
  isInGap: boolean;
  hasNewContent: boolean;
}

/** Takes the writes of one key, oldest first. */
export class KeySummarizer {
  readonly #key: string;
  readonly #head: number;
  readonly #manager: string | undefined;
  readonly #ids = new Set<string>();
  #owner: Owner | undefined;
  #writeCount = 0;
  #isSelected: boolean;
  /** From the first write that the manager may have made or, until there is one, from the first listed write. */
  #run: Run | undefined;
  #object: Change["object"];
  /** The revisions of the writes that the change consists of; NaN in a gap. */
  revisions: number[] = [];

  constructor(key: string, head: number, manager: string | undefined) {
    this.#key = key;
    this.#head = head;
    this.#manager = manager;
    this.#isSelected = manager === undefined;
  }

  add(write: Write, isListed: boolean): void {
    const skippedWrites = this.#writeCount++;
    for (const version of [write.before, write.after]) {
      const object = version?.head;
      if (version === undefined || object === undefined) continue;
      const [namespace, name, uid] = ["namespace", "name", "uid"].map((field) => stringAt(object, "metadata", field));
      this.#ids.add(uid);
      this.#object = { kind: stringAt(object, "kind"), namespace, name };
      this.#owner = ownerOf(version);
    }
    if (!isListed) return;
    if (!this.#isSelected && this.#manager !== undefined && mayBeOf(this.#manager, write)) {
      this.#isSelected = true;
      this.#run = undefined;
      this.revisions = [];
    }
    this.#run ??= {
      first: write,
      skippedWrites,
      managers: new Set(),
      last: write,
      isInGap: false,
      hasNewContent: false,
    };
    this.#run.last = write;
    this.#run.isInGap ||= write.isInGap;
    this.#run.hasNewContent ||= write.routine === undefined;
    this.#run.managers.add(write.manager ?? null);
    this.revisions.push(write.isInGap ? NaN : (write.revision ?? NaN));
  }

  finish(): KeySummary {
    const run = this.#run;
    const change = run && {
      key: this.#key,
      type: typeOf(run.first.before, run.last.after, run.hasNewContent),
      revision: run.last.revision,
      timeMs: run.last.timeMs,
      managers: [...run.managers],
      writeCount: this.revisions.length,
      isInGap: run.isInGap,
      object: this.#object,
      owner: this.#owner,
      head: this.#head,
      skippedWrites: run.skippedWrites,
    };
    return { ids: [this.#key, ...this.#ids], owner: this.#owner, change, isSelected: this.#isSelected };
  }
}

/** A write of an unknown manager may be that of any manager of the object, as when a release deletes what it no longer has. */
export function mayBeOf(manager: string, write: Write): boolean {
  if (write.manager !== undefined) return write.manager === manager;
  return [write.before, write.after].some((it) => it?.isOpaque === true || managersOf(it?.object).includes(manager));
}

/** @param hadNewContent - a version after `before` had other content. */
export function typeOf(before: Version | undefined, after: Version | undefined, hadNewContent = false): ChangeType {
  if (before === undefined) return after === undefined ? "transient" : "created";
  if (after === undefined) return "deleted";
  if (before.kv.createRevision !== after.kv.createRevision) return "recreated";
  if (isTerminating(after) && !isTerminating(before)) return "terminating";
  return hadNewContent && hasSameContent(before, after) ? "changed-back" : "changed";
}
