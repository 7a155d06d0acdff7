/** Reads linearizably from one member, also after its removal. An API server would fail over and hide a stale member. */
import { setTimeout } from "node:timers/promises";
import type { Members } from "./members.ts";

const pauseMs = 100;

export class MemberReader {
  /** One message per stale read. */
  readonly violations: string[] = [];
  reads = 0;
  readonly #members: Members;
  readonly #index: number;
  readonly #acknowledged: () => number;

  /** @param acknowledged - the newest revision that a client knows to be written. */
  constructor(members: Members, index: number, acknowledged: () => number) {
    this.#members = members;
    this.#index = index;
    this.#acknowledged = acknowledged;
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const minimum = this.#acknowledged();
      const response = await this.#members.call(this.#index, "kv/range", { key: btoa("key") }).catch(() => undefined);
      if (response !== undefined) {
        this.reads++;
        const { revision } = response.header;
        if (Number(revision) < minimum)
          this.violations.push(`m${this.#index} served revision ${revision} after ${minimum}`);
      }
      await setTimeout(pauseMs);
    }
  }
}
