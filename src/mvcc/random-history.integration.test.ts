/**
 * Replays histories recorded from etcd (test/fixtures/random-history) against the store and the lessor, and compares
 * every response. Steps that etcd's API layer rejects before they reach the store are covered by the service tests.
 */
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { everyNth } from "../../test/support/counts.ts";
import { encodedPairs } from "../../test/support/deferred-pairs.ts";
import { historyOf } from "../../test/support/history.ts";
import { runToCompletion, WorkMeter } from "../base/steps.ts";
import {
  base64,
  bytesOf,
  deleteRangeJson,
  deleteRangeRequest,
  header,
  pairJson,
  putJson,
  putRequest,
  rangeJson,
  rangeRequest,
  txnJson,
  txnRequest,
  type Json,
} from "../../test/support/kv-json.ts";
import { MemoryBackend } from "../../test/support/memory-backend.ts";
import { compareBytes } from "../base/bytes.ts";
import { Lessor } from "../lease/lessor.ts";
import { Code, EtcdError, reasons } from "../wire/errors.ts";
import type { RangeRequest, TxnRequest } from "../wire/hot/types.ts";
import { Store } from "./store.ts";

interface Step {
  readonly i: number;
  readonly m: string;
  readonly req: Json;
  readonly res: Json;
  readonly then?: readonly Step[];
}

const rejectedByApi = new Set<string>(
  (["emptyKey", "valueProvided", "leaseProvided", "duplicateKey", "tooManyOps"] as const).map(
    (reason) => reasons[reason].message,
  ),
);

/** Interrupts after almost every key, but defers no pairs. */
class InterruptingMeter extends WorkMeter {
  override get bytesPerStep(): number {
    return Infinity;
  }
}

class Replay {
  readonly #backend = new MemoryBackend();
  readonly #lessor = Lessor.open(this.#backend, { minTtlSeconds: 2, persistCheckpoints: false });
  #store = Store.open(this.#backend, this.#lessor, {
    hashSeed: { low: 1, high: 2 },
    meter: new InterruptingMeter(0.25),
  });

  run(step: Step): Json {
    try {
      return this.#execute(step);
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      return { error: { code: error.code, message: error.message } };
    }
  }

  #execute({ m, req, then }: Step): Json {
    const store = this.#store;
    switch (m) {
      case "KV/Range":
        return this.#range(rangeRequest(req));
      case "KV/Put": {
        const { revision, response } = store.applyPut(putRequest(req));
        return putJson(revision, response);
      }
      case "KV/DeleteRange": {
        const { revision, response } = runToCompletion(store.applyDeleteRange(deleteRangeRequest(req)));
        return deleteRangeJson(revision, response);
      }
      case "KV/Txn":
        return this.#txn(txnRequest(req));
      case "KV/Compact":
        store.compact(Number(req["revision"] ?? 0));
        while (store.stepCompaction(7) !== "idle");
        return { header: header(store.currentRevision) };
      case "Lease/LeaseGrant": {
        const lease = this.#lessor.grant(BigInt(req["ID"] as number), Number(req["TTL"]), 0);
        return { header: header(store.currentRevision), ID: `${lease.id}`, TTL: `${lease.ttlSeconds}` };
      }
      case "Lease/LeaseRevoke":
        runToCompletion(this.#lessor.revoke(BigInt(req["ID"] as number)));
        return { header: header(store.currentRevision) };
      case "Lease/LeaseTimeToLive":
        return this.#timeToLive(BigInt(req["ID"] as number), req["keys"] === true);
      case "Lease/LeaseLeases": {
        const ids = runToCompletion(this.#lessor.leaseIds()).sort((a, b) => (a < b ? -1 : 1));
        const leases = ids.map((id) => ({ ID: `${id}` }));
        return { header: header(store.currentRevision), ...(leases.length > 0 && { leases }) };
      }
      case "Maintenance/HashKV":
        return this.#hashKv(Number(req["revision"] ?? 0));
      case "watch":
        return this.#watch(req, then ?? []);
      default:
        throw new Error(`unknown step ${m}`);
    }
  }

  /** Serves the range both inline and with deferred pairs, and checks that the results agree. */
  #range(request: RangeRequest): Json {
    const { revision, response } = this.#store.range(request);
    const json = rangeJson(revision, response);
    if (request.countOnly) return json;
    const deferred = runToCompletion(this.#store.rangeInSteps(request, 0));
    expect(deferred.response).toMatchObject({ more: response.more, count: response.count });
    expect(base64(encodedPairs(deferred))).toBe(base64(encodedPairs({ revision, response })));
    expect(this.#backend.openViews).toBe(0);
    return json;
  }

  #txn(request: TxnRequest): Json {
    const isReadOnly = [...request.success, ...request.failure].every((op) => op.kind === "range");
    const { revision, response } = isReadOnly
      ? runToCompletion(this.#store.readTxn(request))
      : runToCompletion(this.#store.applyTxn(request, true));
    return txnJson(header(revision), response);
  }

  #timeToLive(id: bigint, withKeys: boolean): Json {
    const lease = this.#lessor.lookup(id);
    const common = { header: header(this.#store.currentRevision), ID: `${id}` };
    if (lease === undefined) return { ...common, TTL: "-1" };
    const keys = withKeys ? runToCompletion(this.#lessor.keysOf(id)).map(base64).sort() : []; // the recording sorts the base64 text
    return { ...common, TTL: "<TTL>", grantedTTL: `${lease.ttlSeconds}`, ...(keys.length > 0 && { keys }) };
  }

  #hashKv(revision: number): Json {
    const job = this.#store.hashKv(revision);
    while (!job.step(5));
    const { hash, compactRevision } = job.result;
    expect(this.#backend.openViews).toBe(0);
    return { header: header(this.#store.currentRevision), hash, compact_revision: `${compactRevision}` };
  }

  #watch(req: Json, then: readonly Step[]): Json {
    const created = { header: header(this.#store.currentRevision), created: true, canceled: false };
    const start = Number(req["start_revision"] ?? 0) || this.#store.currentRevision + 1;
    const responses = then.map((each) => this.#execute(each));
    const isCompacted = start < this.#store.compactRevision;
    const events = isCompacted ? [] : this.#events(req, start);
    const end = isCompacted
      ? { canceled: true, compact_revision: `${this.#store.compactRevision}` }
      : { canceled: false };
    return { created, responses, events, end };
  }

  #events(req: Json, start: number): Json[] {
    const events: Json[] = [];
    const key = bytesOf(req["key"]);
    const rangeEnd = bytesOf(req["range_end"]);
    const filters = (req["filters"] ?? []) as string[];
    for (const [change, replaced] of historyOf(this.#store, start)) {
      if (!isInRange(change.key, key, rangeEnd)) continue;
      if (filters.includes(change.kind === "put" ? "NOPUT" : "NODELETE")) continue;
      const previous = req["prev_kv"] === true ? replaced : undefined;
      events.push({
        ...(change.kind === "delete" && { type: "DELETE" }),
        kv: pairJson(change.kv),
        ...(previous !== undefined && { prev_kv: pairJson(previous) }),
      });
    }
    return events;
  }

  /** Opens a new store on the same rows. */
  reopened(): Store {
    const lessor = Lessor.open(this.#backend, { minTtlSeconds: 2, persistCheckpoints: false });
    return Store.open(this.#backend, lessor);
  }

  get store(): Store {
    return this.#store;
  }
}

function isInRange(key: Uint8Array, start: Uint8Array, end: Uint8Array): boolean {
  if (end.length === 0) return compareBytes(key, start) === 0;
  const isOpenEnded = end.length === 1 && end[0] === 0;
  return compareBytes(key, start) >= 0 && (isOpenEnded || compareBytes(key, end) < 0);
}

/** The recorded response. A watch's field `then` becomes `responses`, because an object with `then` looks like a promise. */
function expectedOf({ m, res }: Step): Json {
  if (m !== "watch") return res;
  const { then: responses, ...rest } = res;
  return { ...rest, responses };
}

/**
 * Emulates etcd 3.5, from which the histories were recorded. If a transaction has several errors, 3.5 reports a put's
 * error before a range's, whereas 3.6 and quorate report the first. A rejected request changes nothing, so it can run
 * twice.
 */
function runLikeEtcd35(replay: Replay, step: Step): Json {
  const json = replay.run(step);
  if (step.m !== "KV/Txn" || json["error"] === undefined) return json;
  const recorded = (step.res["error"] as Json | undefined)?.["code"];
  const isPutError = recorded === Code.InvalidArgument || recorded === Code.NotFound;
  return isPutError ? replay.run({ ...step, req: withoutRanges(step.req) }) : json;
}

function withoutRanges(txn: Json): Json {
  const strip = (ops: unknown): Json[] =>
    ((ops ?? []) as Json[])
      .filter((op) => op["request_range"] === undefined)
      .map((op) => (op["request_txn"] === undefined ? op : { request_txn: withoutRanges(op["request_txn"] as Json) }));
  return { ...txn, success: strip(txn["success"]), failure: strip(txn["failure"]) };
}

const folder = new URL("../../test/fixtures/random-history/", import.meta.url);
const histories = [
  "h1-few-keys",
  "h2-prefixes",
  "h3-txn-heavy",
  "h4-lease-heavy",
  "h5-compact-heavy",
  "h6-binary-keys",
];

test.each(everyNth(4, histories))("every response in %s matches etcd's", (name) => {
  const [, ...lines] = gunzipSync(readFileSync(new URL(`${name}.jsonl.gz`, folder)))
    .toString("utf8")
    .trim()
    .split("\n");
  const replay = new Replay();
  let compared = 0;
  for (const line of lines) {
    const step = JSON.parse(line) as Step;
    const message = (step.res["error"] as Json | undefined)?.["message"];
    if (rejectedByApi.has(message as string)) continue;
    expect(runLikeEtcd35(replay, step), `step ${step.i}: ${line.slice(0, 2000)}`).toEqual(expectedOf(step));
    compared++;
  }
  expect(compared).toBeGreaterThan(lines.length * 0.8);

  const { store } = replay;
  const reopened = replay.reopened();
  expect(reopened.currentRevision).toBe(store.currentRevision);
  expect(reopened.compactRevision).toBe(store.compactRevision);
  expect(reopened.keyCount).toBe(store.keyCount);
  const all = rangeRequest({ key: "AA==", range_end: "AA==" });
  for (let revision = Math.max(store.compactRevision, 1); revision <= store.currentRevision; revision += 17) {
    const at = { ...all, revision };
    expect(reopened.range(at).response.kvs.map(pairJson)).toEqual(store.range(at).response.kvs.map(pairJson));
  }
});
