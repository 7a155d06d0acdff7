/** Identifies the client of a call by user, address and user agent. The result is cached on the connection. */
import { isUtf8 } from "node:buffer";
import type { AuthStore } from "../../auth/auth-store.ts";
import { bareToken } from "../../auth/tokens.ts";
import { printableText } from "../../base/printable-text.ts";
import { quoteBytes } from "../../base/quote.ts";
import type { MeteredCall } from "../../grpc/calls.ts";
import { EtcdError } from "../../wire/errors.ts";
import type { ClientIdentity } from "../../wire/gen/quoratepb/statistics.ts";
import { type Label, labelOf, noLabel } from "./label.ts";

const fieldLengthMax = 128;
const cacheSize = 256;

interface ConnectionClient {
  readonly userAgent: string | undefined;
  readonly token: string | undefined;
  readonly label: Label;
}

export class Clients {
  readonly #auth: Pick<AuthStore, "isEnabled" | "callerOf">;
  /** Connections of one client share a label, so the load tables can compare labels by reference. */
  readonly #cache = Array.from({ length: cacheSize }, () => noLabel);

  constructor(auth: Pick<AuthStore, "isEnabled" | "callerOf">) {
    this.#auth = auth;
  }

  of(call: MeteredCall): Label {
    const userAgent = call.metadata("user-agent") ?? call.metadata("grpcgateway-user-agent");
    const token = this.#auth.isEnabled ? (call.metadata("token") ?? call.metadata("authorization")) : undefined;
    const { connectionNotes } = call;
    const known = connectionNotes?.client as ConnectionClient | undefined;
    if (known !== undefined && known.userAgent === userAgent && known.token === token) return known.label;
    const { remote } = call;
    const address = "path" in remote ? "unix socket" : remote.host.replace(/^::ffff:(?=.*\.)/, "");
    const fields = [this.#userOf(call, token), address, decodeHeader(userAgent ?? "")];
    const label = this.#shared(labelOf(fields.map((text) => printableText(text.slice(0, fieldLengthMax))).join("\n")));
    if (connectionNotes !== undefined) connectionNotes.client = { userAgent, token, label };
    return label;
  }

  #userOf({ tls }: MeteredCall, token: string | undefined): string {
    try {
      if (token !== undefined) return this.#auth.callerOf(bareToken(token)).username;
    } catch (error) {
      // The service has rejected the token. The request still counts.
      if (!(error instanceof EtcdError)) throw error;
    }
    return tls?.verified === true ? (tls.commonName ?? "") : "";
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
