/** Assembles the operations of a client, or of a view of it under a prefix. */
import { emptyBytes } from "../../base/bytes.ts";
import { bytesOf, checkOptions, flagOf, leaseIdOf, optionNames } from "./arguments.ts";
import { keyValueStore } from "./key-value.ts";
import { asBytes, asText, Keyspace } from "./keyspace.ts";
import { lookUpLease, requestGrant, requestRenewal, requestRevocation } from "./lease-requests.ts";
import { grantRenewedLease, RenewedLease } from "./lease.ts";
import { campaign, lock, tryLock } from "./lock.ts";
import { leader, observe } from "./observe.ts";
import type { Transport } from "./transport.ts";
import type { Namespace } from "./types.ts";

const lookupOptions = optionNames("keys");

export function namespaceOf(transport: Transport, prefix = emptyBytes): Namespace {
  const keyspace = new Keyspace(asText, prefix);
  const scope = { transport, keyspace };
  return {
    ...keyValueStore(transport, keyspace),
    bytes: keyValueStore(transport, new Keyspace(asBytes, prefix)),
    namespace(more) {
      const bytes = bytesOf(more, "prefix");
      if (bytes.length === 0) throw new RangeError("prefix must not be empty");
      return namespaceOf(transport, Buffer.concat([prefix, bytes]));
    },
    async lease(ttlSeconds, options = {}) {
      checkOptions(options);
      return await grantRenewedLease(transport, ttlSeconds, options);
    },
    async grantLease(ttlSeconds, options = {}) {
      checkOptions(options);
      const granted = await requestGrant(transport, ttlSeconds, options);
      return { id: granted.id, ttlSeconds: granted.ttlSeconds };
    },
    async getLease(lease, options = {}) {
      checkOptions(options, lookupOptions);
      const request = { ID: leaseIdOf(lease), keys: flagOf(options.keys, "keys") };
      return await lookUpLease(transport, keyspace, request, options);
    },
    async renewLease(lease, options = {}) {
      checkOptions(options);
      return (await requestRenewal(transport, leaseIdOf(lease), options)).ttlSeconds > 0;
    },
    async revokeLease(lease, options = {}) {
      checkOptions(options);
      transport.closing.throwIfAborted();
      // The holder of a renewed lease is notified first.
      if (lease instanceof RenewedLease) lease.end("the lease was released");
      await requestRevocation(transport, leaseIdOf(lease), options);
    },
    lock: (name, options = {}) => lock(scope, name, options),
    tryLock: (name, options = {}) => tryLock(scope, name, options),
    campaign: (name, value, options = {}) => campaign(scope, name, value, options),
    leader: (name, options = {}) => leader(scope, name, options),
    observe: (name, options = {}) => observe(scope, name, options),
  };
}
