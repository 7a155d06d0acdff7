/**
 * A client of the Lock or the Election service. It sends one call at a time, each to any member, gives up early, and keeps
 * its lease while that lives. Its key is therefore always the same, and a late effect of an earlier call meets a later hold.
 */
import type { Claim, LockCallOptions, LockClient } from "../history/lock-client.ts";
import { type Hold, queueKeyOf, queueKeyPrefix } from "../history/lock-history.ts";
import type { KvClientParts } from "./kv-client.ts";

const ttlSeconds = 8;
const renewEveryMs = 1_000;
const holdMsMax = 400;
/** After a failed release, the next hold outlasts most partitions, so that a late deletion meets it. */
const longHoldMs = 3_000;
const patienceMs = [30, 100, 100, 300, 300, 300, 1_000, 1_000, 1_000, 10_000];

export interface LockUserParts extends KvClientParts {
  readonly kind: Claim["kind"];
  /** Returns a client of the member that `choice` selects. */
  readonly connectLocks: (choice: number) => LockClient;
  readonly now: () => number;
  readonly record: (hold: Hold) => void;
}

export class LockUser {
  readonly #parts: LockUserParts;
  #values = 0;
  #hasFailedToRelease = false;

  constructor(parts: LockUserParts) {
    this.#parts = parts;
  }

  async run(): Promise<void> {
    const { id, kind, random, connect, sleep, isOver } = this.#parts;
    for (let leases = 1; !isOver(); leases++) {
      const lease = String((id + 1) * 1_000_000 + leases);
      const granted = await connect(random.below(1_000)).perform({ kind: "leaseGrant", lease, ttlSeconds });
      if (granted.kind !== "ok") {
        await sleep(random.float() * renewEveryMs);
        continue;
      }
      const session = { hasExpired: false };
      const renewing = this.#renew(lease, session);
      const claim = { kind, name: queueKeyPrefix + kind, lease: BigInt(lease) };
      while (!session.hasExpired && !isOver()) {
        await this.#holdOnce(claim);
        await sleep(random.float() * 100);
      }
      await renewing;
    }
  }

  /** Does not wait for a response, so that one unavailable member does not cost the lease. */
  async #renew(lease: string, session: { hasExpired: boolean }): Promise<void> {
    const { random, connect, sleep, isOver } = this.#parts;
    while (!session.hasExpired && !isOver()) {
      void connect(random.below(1_000))
        .perform({ kind: "leaseKeepAlive", lease })
        .then((outcome) => {
          if (outcome.kind !== "ok" || outcome.result.kind !== "leaseKeepAlive") return;
          session.hasExpired ||= outcome.result.ttlSeconds === 0;
        });
      await sleep(renewEveryMs);
    }
  }

  async #holdOnce(claim: Claim): Promise<void> {
    const { id, random, sleep, isOver, now, record } = this.#parts;
    const call = now();
    const revision = await this.#anyMember().acquire(claim, this.#value(), this.#options());
    if (revision === undefined) return;
    const acquired = now();
    await sleep(this.#hasFailedToRelease ? longHoldMs : random.float() * holdMsMax);
    this.#hasFailedToRelease = false;
    if (claim.kind === "election" && random.below(4) === 0) {
      await this.#anyMember().proclaim(claim, revision, this.#value(), this.#options());
    }
    record({ client: id, key: queueKeyOf(claim.name, claim.lease), revision, call, return: acquired, release: now() });
    while (!(await this.#anyMember().release(claim, revision, this.#options()))) {
      this.#hasFailedToRelease = true;
      // Sometimes the client needs the lock again before it has succeeded in releasing it.
      if (isOver() || random.below(2) === 0) return;
      await sleep(random.float() * 100);
    }
  }

  #anyMember(): LockClient {
    return this.#parts.connectLocks(this.#parts.random.below(1_000));
  }

  #options(): LockCallOptions {
    const { random } = this.#parts;
    return {
      protocol: random.below(4) === 0 ? "json" : "grpc",
      afterMs: patienceMs[random.below(patienceMs.length)],
      endsBy: random.below(2) === 0 ? "deadline" : "cancel",
    };
  }

  #value(): string {
    return `c${this.#parts.id}-${++this.#values}`;
  }
}
