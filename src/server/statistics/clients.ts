/** Labels a client by user, address and user agent. */
import { isUtf8 } from "node:buffer";
import { printableText } from "../../base/printable-text.ts";
import { quoteBytes } from "../../base/quote.ts";
import type { MeteredCall } from "../../grpc/calls.ts";
import type { ClientIdentity } from "../../wire/gen/quoratepb/statistics.ts";
import { identityOf as clientOf, type IdentitySource } from "../contract/client-identity.ts";
import { type Label, labelOf, noLabel } from "./label.ts";

const fieldLengthMax = 128;
const cacheSize = 256;

export class Clients {
  readonly #auth: IdentitySource;
  readonly #labels = new WeakMap<object, Label>();
  /** Connections of one client share a label, so the load tables can compare labels by reference. */
  readonly #cache = Array.from({ length: cacheSize }, () => noLabel);

  constructor(auth: IdentitySource) {
    this.#auth = auth;
  }

  of(call: MeteredCall): Label {
    const client = clientOf(call, this.#auth);
    let label = this.#labels.get(client);
    if (label !== undefined) return label;
    const fields = [client.name, client.host, decodeHeader(client.userAgent ?? "")];
    label = this.#shared(labelOf(fields.map((text) => printableText(text.slice(0, fieldLengthMax))).join("\n")));
    this.#labels.set(client, label);
    return label;
  }

  #shared(label: Label): Label {
    const slot = label.hash % cacheSize;
    if (this.#cache[slot].key !== label.key) this.#cache[slot] = label;
    return this.#cache[slot];
  }
}

/** @param label - from {@link Clients.of}. */
export function identityOf({ key }: Label): ClientIdentity {
  const [user, address, userAgent] = key.split("\n");
  return { user, address, userAgent };
}

/** A header value has one character per byte. */
function decodeHeader(value: string): string {
  const bytes = Buffer.from(value.slice(0, fieldLengthMax), "latin1");
  return isUtf8(bytes) ? bytes.toString() : quoteBytes(bytes).slice(1, -1);
}
