/** Validates the `tls` option. Any of its values may be a misplaced private key, so errors never quote PEM content. */
import { types } from "node:util";
import { messageOf } from "../../base/errors.ts";
import { pemText } from "../../base/user-text.ts";
import type { Platform } from "../../platform/platform.ts";
import type { ClientSecurity } from "../channel.ts";
import { EtcdError } from "./errors.ts";

/**
 * Each item is either PEM content or the path of a PEM file. Changed files are read again for each new connection.
 * Content that is empty or `undefined`, as from an unset variable, is an error: omit the property instead.
 */
export interface TlsOptions {
  /** The trusted CAs, as PEM or base64 of PEM. Default: the system's roots and `NODE_EXTRA_CA_CERTS`. */
  readonly ca?: string | Uint8Array | undefined;
  /** The client certificate and its issuers, as PEM or base64 of PEM. */
  readonly cert?: string | Uint8Array | undefined;
  /** The unencrypted private key, as PEM or base64 of PEM. */
  readonly key?: string | Uint8Array | undefined;
  readonly caFile?: string | undefined;
  readonly certFile?: string | undefined;
  readonly keyFile?: string | undefined;
  /** The name to verify in server certificates. Default: the host of each endpoint. */
  readonly serverName?: string | undefined;
}

const items = ["ca", "cert", "key"] as const;
type Item = (typeof items)[number];
const textFields = ["caFile", "certFile", "keyFile", "serverName"] as const;

const pemStart = "-----BEGIN";
/** Line breaks are optional, because shells and web forms remove them or replace them with spaces. */
const pemBlock = /-----BEGIN ([A-Z\d ]+)-----((?:(?!-----)[^])*)-----END \1-----/g;
const base64 = /^[A-Za-z\d+/]+={0,2}$/;
/** The base64 length of the shortest private key, Ed25519. */
const keyLengthMin = 64;

/** @internal Checks that the material loads. */
export async function securityOf(
  { network, log }: Pick<Platform, "network" | "log">,
  tls: TlsOptions,
): Promise<ClientSecurity> {
  checkShape(tls);
  const [ca, cert, key] = items.map((item) => contentOf(tls, item));
  const { caFile, certFile, keyFile, serverName } = tls;
  if (((cert ?? certFile) === undefined) !== ((key ?? keyFile) === undefined)) {
    throw new TypeError("tls.cert or tls.certFile, and tls.key or tls.keyFile, must be given together");
  }
  const security = { ca, cert, key, caFile, certFile, keyFile, serverName, trustsNodeExtraCas: true };
  try {
    await network.checkFiles({ ...security, log });
  } catch (cause) {
    // The cause quotes the path.
    const misplaced = textFields.find((name) => resemblesKey(tls[name] ?? ""));
    if (misplaced !== undefined) throw misplacedContent(misplaced);
    const what = (ca ?? cert ?? key) === undefined ? "files" : "options";
    throw new EtcdError("InvalidArgument", `cannot use the TLS ${what}: ${messageOf(cause)}`, { cause });
  }
  return security;
}

/** Does not use arguments.ts, which depends on this file through the public types. */
function checkShape(tls: TlsOptions): void {
  if (typeof tls !== "object" || tls === null || Array.isArray(tls)) throw new TypeError("tls must be an object");
  const known: readonly string[] = [...items, ...textFields];
  for (const name in tls) {
    if (known.includes(name)) continue;
    throw new TypeError(`tls: unknown property ${JSON.stringify(name)}; expected ${known.join(", ")}`);
  }
  for (const name of textFields) {
    const value: unknown = tls[name];
    if (value === undefined) continue;
    if (typeof value !== "string" || value === "") throw new TypeError(`tls.${name} must be a non-empty string`);
    if (decoded(value).includes(pemStart)) throw misplacedContent(name);
  }
}

function misplacedContent(name: (typeof textFields)[number]): TypeError {
  if (name === "serverName") return new TypeError("tls.serverName must be a host name, not the content of a file");
  return new TypeError(`tls.${name} must be a path, not the content of a file; use tls.${name.replace("File", "")}`);
}

/** Whether the text could be a key without its BEGIN and END lines. Unlike an absolute path, that never starts with `/`. */
function resemblesKey(text: string): boolean {
  const compact = withoutSpacing(text);
  return compact.length >= keyLengthMin && base64.test(compact) && !compact.startsWith("/");
}

/** @returns standard PEM, or undefined if the item is omitted or given as a file. */
function contentOf(tls: TlsOptions, item: Item): string | undefined {
  const [name, value] = [`tls.${item}`, tls[item]];
  if (tls[`${item}File`] !== undefined) {
    if (value !== undefined) throw new TypeError(`${name} and ${name}File must not both be given`);
    return undefined;
  }
  if (!(item in tls)) return undefined;
  if (value === undefined) throw new TypeError(`${name} is undefined; set it to PEM content, or omit the property`);
  if (typeof value !== "string" && !types.isUint8Array(value)) {
    throw new TypeError(`${name} must be a string or a Uint8Array`);
  }
  const text = decoded(typeof value === "string" ? value : pemText(value));
  if (withoutSpacing(text) === "") throw new TypeError(`${name} is empty; set it to PEM content, or omit the property`);
  if (!text.includes(pemStart)) {
    throw new TypeError(`${name} is not PEM content: it has no ${pemStart} line; for a path, use ${name}File`);
  }
  return standardPem(text, item);
}

/** A damaged block is an error. Skipping it would drop a CA or an issuer, and fail later with another cause. */
function standardPem(text: string, item: Item): string {
  const name = `tls.${item}`;
  const blocks = [...text.matchAll(pemBlock)];
  if (blocks.length !== text.split(pemStart).length - 1 || blocks.length !== text.split("-----END").length - 1) {
    throw new TypeError(`${name} is truncated: a PEM block has no matching BEGIN or END line`);
  }
  const wanted = item === "key" ? "PRIVATE KEY" : "CERTIFICATE";
  const found = blocks.filter(([, type]) => type.endsWith(wanted));
  if (found.length === 0) throw new TypeError(`${name} contains no ${wanted} block`);
  const standard = found.map(([block, type, body]) => {
    if (/BEGIN ENCRYPTED|,ENCRYPTED/.test(block)) throw new TypeError(`${name} is encrypted; decrypt it first`);
    const encoded = withoutSpacing(body);
    if (!base64.test(encoded) || encoded.length % 4 !== 0) {
      throw new TypeError(`${name} is damaged: a ${wanted} block is not valid base64`);
    }
    return `-----BEGIN ${type}-----\n${encoded}\n-----END ${type}-----\n`;
  });
  return standard.join("");
}

/** Decodes base64 of PEM, and returns any other text unchanged. */
function decoded(text: string): string {
  const compact = withoutSpacing(text);
  const inner = base64.test(compact) ? pemText(Buffer.from(compact, "base64")) : "";
  return inner.includes(pemStart) ? inner : text;
}

/** Removes whitespace, byte-order marks, line breaks written as `\n` or `\r`, and the quotes that env files leave. */
function withoutSpacing(text: string): string {
  return text.replace(/\\+[nr]|[\s"']/g, "");
}
