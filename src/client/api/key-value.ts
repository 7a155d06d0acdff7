/** The operations on keys, for one prefix and one decoding of results. */
import { emptyBytes } from "../../base/bytes.ts";
import { WatchCreateRequest_FilterType } from "../../wire/gen/etcdserverpb/rpc.ts";
import { checkOptions, choiceOf, flagOf, integerOf, optionNames } from "./arguments.ts";
import type { Keyspace } from "./keyspace.ts";
import { deleteRpc, putRequest, putRpc, rangeRpc, txnRequest, txnRpc } from "./kv-requests.ts";
import { requestGrant } from "./lease-requests.ts";
import { openList } from "./list.ts";
import { rangeRequest } from "./range-request.ts";
import type { Transport } from "./transport.ts";
import type { Data, Entry, KeyValueStore, UpdateOptions } from "./types.ts";
import { update } from "./update.ts";
import { readHeader } from "./watch-history.ts";
import { Watcher } from "./watcher.ts";

const getOptions = optionNames("revision", "serializable");
const putOptions = optionNames("lease", "ttlSeconds", "previous");
const deleteOptions = optionNames("previous");
const listOptions = optionNames("revision", "keysOnly", "pageSize", "limit", "sortBy", "order");
const updateOptions = optionNames("lease");
const watchOptions = optionNames("fromRevision", "previous", "only");

const filtersFor = { put: [WatchCreateRequest_FilterType.NODELETE], delete: [WatchCreateRequest_FilterType.NOPUT] };

export function keyValueStore<T>(transport: Transport, keyspace: Keyspace<T>): KeyValueStore<T> {
  async function updateKeys(keys: Data | readonly Data[], change: unknown, options: UpdateOptions = {}) {
    checkOptions(options, updateOptions);
    if (typeof change !== "function") throw new TypeError("change must be a function");
    const apply = change as (current: unknown) => unknown;
    if (Array.isArray(keys)) return await update(transport, keyspace, { keys, change: apply }, options);
    const changeOne = async ([entry]: (Entry<T> | undefined)[]): Promise<unknown[]> => [await apply(entry)];
    return (await update(transport, keyspace, { keys: [keys as Data], change: changeOne }, options))[0];
  }

  return {
    async get(key, options = {}) {
      checkOptions(options, getOptions);
      const revision = integerOf(options.revision ?? 0, "revision", 0);
      const serializable = flagOf(options.serializable, "serializable");
      const request = rangeRequest({ key: keyspace.encodeKey(key), rangeEnd: emptyBytes }, { revision, serializable });
      return (await transport.call(rangeRpc(request, keyspace), options)).entries[0];
    },

    async count(keys, options = {}) {
      checkOptions(options, getOptions);
      const revision = integerOf(options.revision ?? 0, "revision", 0);
      const serializable = flagOf(options.serializable, "serializable");
      const request = rangeRequest(keyspace.encodeRange(keys), { revision, serializable, countOnly: true });
      return (await transport.call(rangeRpc(request, keyspace), options)).count;
    },

    async put(key, value, options = {}) {
      checkOptions(options, putOptions);
      const request = putRequest(keyspace.encodeKey(key), value, options);
      if (options.ttlSeconds === undefined) return await transport.call(putRpc(request, keyspace), options);
      if (options.lease !== undefined) throw new TypeError("lease and ttlSeconds cannot be given together");
      // The caller may reuse its bytes during the grant.
      const owned = { ...request, key: Buffer.from(request.key), value: Buffer.from(request.value) };
      const deadline = transport.deadline(options);
      const { id: lease } = await requestGrant(transport, options.ttlSeconds, deadline());
      return { ...(await transport.call(putRpc({ ...owned, lease }, keyspace), deadline())), lease };
    },

    async delete(keys, options = {}) {
      checkOptions(options, deleteOptions);
      const request = { ...keyspace.encodeRange(keys), prevKv: flagOf(options.previous, "previous") };
      return await transport.call(deleteRpc(request, keyspace), options);
    },

    async list(keys, options = {}) {
      checkOptions(options, listOptions);
      return await openList(transport, keyspace.encodeRange(keys), keyspace, { ...options });
    },

    async txn(transaction, options = {}) {
      checkOptions(options);
      return await transport.call(txnRpc(txnRequest(transaction, keyspace), keyspace), options);
    },

    update: updateKeys as KeyValueStore<T>["update"],

    async watch(keys, options = {}) {
      checkOptions(options, watchOptions);
      const range = keyspace.encodeRange(keys);
      const { signal } = options;
      const previous = flagOf(options.previous, "previous");
      const filters = options.only === undefined ? [] : choiceOf(options.only, "only", filtersFor);
      // A linearizable read fixes the start, whichever member serves the watch and however far that member lags.
      const seen = options.fromRevision === undefined ? await readHeader(transport, range, options) : undefined;
      const fromRevision = integerOf(seen === undefined ? options.fromRevision : seen.revision + 1, "fromRevision", 1);
      signal?.throwIfAborted();
      transport.closing.throwIfAborted();
      return new Watcher(transport, {
        range,
        fromRevision,
        seen,
        isAnchored: true,
        previous,
        filters,
        signal,
        keyspace,
      });
    },
  };
}
