/** The operations on keys, for one decoding of results. */
import { emptyBytes } from "../../base/bytes.ts";
import { checkOptions, flagOf, integerOf, keyOf, optionNames, rangeOf } from "./arguments.ts";
import { deleteRpc, putRequest, putRpc, rangeRequest, rangeRpc, txnRequest, txnRpc } from "./kv-requests.ts";
import { openList } from "./list.ts";
import type { Decoding } from "./responses.ts";
import type { Transport } from "./transport.ts";
import type { KeyValueStore } from "./types.ts";
import { Watcher } from "./watcher.ts";

const getOptions = optionNames("revision", "serializable");
const putOptions = optionNames("lease");
const listOptions = optionNames("revision", "keysOnly", "pageSize");
const watchOptions = optionNames("fromRevision", "previous");

export function keyValueStore<T>(transport: Transport, decoding: Decoding<T>): KeyValueStore<T> {
  return {
    async get(key, options = {}) {
      checkOptions(options, getOptions);
      const revision = integerOf(options.revision ?? 0, "revision", 0);
      const serializable = flagOf(options.serializable, "serializable");
      const request = rangeRequest({ key: keyOf(key), rangeEnd: emptyBytes }, { revision, serializable });
      return (await transport.call(rangeRpc(request, decoding), options)).entries[0];
    },

    async put(key, value, options = {}) {
      checkOptions(options, putOptions);
      return await transport.call(putRpc(putRequest(key, value, options.lease)), options);
    },

    async delete(keys, options = {}) {
      checkOptions(options);
      return await transport.call(deleteRpc(rangeOf(keys)), options);
    },

    async list(keys, options = {}) {
      checkOptions(options, listOptions);
      return await openList(transport, rangeOf(keys), decoding, { ...options });
    },

    async txn(transaction, options = {}) {
      checkOptions(options);
      return await transport.call(txnRpc(txnRequest(transaction), decoding), options);
    },

    async watch(keys, options = {}) {
      checkOptions(options, watchOptions);
      const range = rangeOf(keys);
      const { signal } = options;
      const previous = flagOf(options.previous, "previous");
      let { fromRevision } = options;
      if (fromRevision === undefined) {
        // A linearizable read fixes the start, whichever member serves the watch and however far that member lags.
        const request = rangeRequest({ key: range.key, rangeEnd: emptyBytes }, { countOnly: true });
        fromRevision = (await transport.call(rangeRpc(request, decoding), options)).revision + 1;
      }
      integerOf(fromRevision, "fromRevision", 1);
      signal?.throwIfAborted();
      transport.closing.throwIfAborted();
      return new Watcher(transport, { range, fromRevision, previous, signal, decoding });
    },
  };
}
