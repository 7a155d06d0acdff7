/** Watches every deletion in the store: retention must keep an intact base, and one that is older than its age limit. */
import type { World } from "../world/world.ts";

export class RetentionCheck {
  readonly violations: string[] = [];
  /** Intact bases that were deleted. */
  deletions = 0;
  readonly #world: World;
  readonly #ageMs: number;
  /** By the scheduler's clock, which never jumps. */
  readonly #uploadedMs = new Map<string, number>();
  readonly #damagedMs = new Map<string, number>();

  /** @param ageMs - 0 if the retention has no age. */
  constructor(world: World, ageMs: number) {
    this.#world = world;
    this.#ageMs = ageMs;
    world.backupStore.onRemove = (key) => this.#check(key);
  }

  noteUpload(key: string): void {
    // A base that is uploaded again may have the key of a corrupt one.
    this.#damagedMs.delete(key);
    if (isBase(key)) this.#uploadedMs.set(key, this.#world.nowMs);
  }

  /** The test has deleted or corrupted the object. */
  noteDamage(key: string): void {
    if (!this.#damagedMs.has(key)) this.#damagedMs.set(key, this.#world.nowMs);
  }

  #check(key: string): void {
    if (!isBase(key) || this.#damagedMs.has(key)) return;
    this.deletions++;
    // Keys sort by timeline and index. A base that the test lost after the member had read it is no fault of retention.
    const later = [...this.#uploadedMs].filter(([other]) => other > key && !this.#wasBad(other));
    const oldestMs = Math.min(...later.map(([, uploadedMs]) => uploadedMs));
    if (later.length === 0) this.violations.push(`${key} was deleted, and no later base is intact`);
    else if (this.#world.nowMs - oldestMs < this.#ageMs)
      this.violations.push(
        `${key} was deleted, and the next intact base is only ${this.#world.nowMs - oldestMs} ms old`,
      );
  }

  #wasBad(key: string): boolean {
    return this.#world.nowMs - (this.#damagedMs.get(key) ?? Infinity) > 1_000;
  }
}

function isBase(key: string): boolean {
  return /\.db(\.age)?$/.test(key);
}
