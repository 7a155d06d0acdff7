/** Formats names and figures for findings and reports. */
import { asBuffer } from "../../base/bytes.ts";
import { messageOf } from "../../base/errors.ts";
import { humanSize } from "../../base/human-size.ts";
import { printableKey } from "../../base/printable-key.ts";
import { printableText } from "../../base/printable-text.ts";
import { redactUrls } from "../../base/redact.ts";
import { ClientError } from "../../client/client-error.ts";
import type { ClientIdentity, KeyPrefix } from "./types.ts";

export { counted } from "../../base/counted.ts";

const prefixCharactersMax = 200;

/** `alice@10.0.0.7 (grpc-go/1.71.0)` */
export function describeClient({ user, address, userAgent }: ClientIdentity): string {
  return `${user === "" ? "" : `${user}@`}${address}${userAgent === "" ? "" : ` (${userAgent})`}`;
}

/** Members escape these already; a terminal must not depend on that. */
export function printableClient({ user, address, userAgent }: ClientIdentity): ClientIdentity {
  return { user: printableText(user), address: printableText(address), userAgent: printableText(userAgent) };
}

export function keyPrefixOf(bytes: Uint8Array | undefined): KeyPrefix | undefined {
  return bytes && { text: printableKey(bytes, prefixCharactersMax), base64: asBuffer(bytes).toString("base64") };
}

/** Without a user and password, with or without a scheme. */
export function printableEndpoint(endpoint: string): string {
  return printableText(/^unixs?:/i.test(endpoint) ? endpoint : endpoint.replace(/^(https?:\/\/)?.*@/is, "$1"));
}

export function printableError(error: unknown): string {
  // The caller names the member.
  if (error instanceof ClientError && error.connectionCauses.length === 1) return error.connectionCauses[0].text;
  return printableText(redactUrls(error instanceof ClientError ? error.description : messageOf(error)));
}

/** `m1`, `m1 and m2`, `m1, m2 and m3` */
export function listNames(names: readonly string[]): string {
  return names.length <= 1 ? names.join("") : `${names.slice(0, -1).join(", ")} and ${names[names.length - 1]}`;
}

export function percent(share: number): string {
  return `${Math.round(share * 100)} %`;
}

export function size(bytes: number): string {
  return humanSize(Math.round(bytes));
}

/** Two or three significant digits: `0.4 ms`, `38 ms`, `1.5 s`, `12 min`, `26 h`, `30 days`. */
export function duration(ms: number): string {
  const short = (value: number): string => (value < 9.95 ? value.toFixed(1) : value.toFixed(0));
  if (ms < 999.5) return `${ms === 0 ? 0 : short(ms)} ms`;
  if (ms < 120_000) return `${short(ms / 1000)} s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
  return ms < 172_800_000 ? `${Math.round(ms / 3_600_000)} h` : `${Math.round(ms / 86_400_000)} days`;
}

export function utcTime(epochMs: number): string {
  const date = new Date(epochMs);
  return Number.isNaN(date.getTime()) ? "an invalid time" : date.toISOString().replace(/\.\d+Z$/, "Z");
}
