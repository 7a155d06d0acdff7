/** The DNS of the virtual network: tables that a test fills. Hosts that are not listed do not resolve. */
import { isIP } from "node:net";
import { NetworkError } from "../network.ts";
import type { Resolver, ServiceRecord } from "../resolver.ts";

export interface VirtualNames {
  readonly addresses: Map<string, readonly string[]>;
  readonly services: Map<string, readonly ServiceRecord[]>;
}

export class VirtualResolver implements Resolver {
  readonly #names: VirtualNames;

  constructor(names: VirtualNames) {
    this.#names = names;
  }

  lookupAddresses(host: string): Promise<readonly string[]> {
    if (isIP(host) !== 0) return Promise.resolve([host]);
    return recordsOrError(host, this.#names.addresses.get(host.replace(/\.$/, "")));
  }

  lookupServices(name: string): Promise<readonly ServiceRecord[]> {
    return recordsOrError(name, this.#names.services.get(name));
  }
}

function recordsOrError<T>(name: string, records: readonly T[] | undefined): Promise<readonly T[]> {
  if (records !== undefined && records.length > 0) return Promise.resolve(records);
  return Promise.reject(new NetworkError("ENOTFOUND", `lookup ${name}: no such host`));
}
