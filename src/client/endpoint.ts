/**
 * Parses an endpoint of `--endpoints` into its address and its TLS requirement.
 *
 * @see etcd client/v3/internal/endpoint/endpoint.go
 */
import { HostPortError, parsePort, splitHostPort } from "../base/host-port.ts";
import { Url } from "../base/url.ts";
import type { Address } from "../platform/address.ts";

export interface Endpoint {
  /** The original text, which may contain a password. */
  readonly text: string;
  readonly address: Address;
  /** Go's error message if the address is invalid: `address 10.0.0.1: missing port in address`. It is then never dialed. */
  readonly problem: string | undefined;
  /** `:authority` of requests. */
  readonly authority: string;
  /** The name to verify in the server's certificate. */
  readonly serverName: string;
  /** `required` for `https` and `unixs`, `never` for `http`; otherwise {@link usesTls} decides. */
  readonly tls: "required" | "never" | "optional";
}

/** Never throws: as in clientv3, an invalid address fails when it is dialed. */
export function parseEndpoint(text: string): Endpoint {
  const unix = /^(unixs?):(\/\/)?(.*)$/i.exec(text);
  if (unix !== null) {
    const path = unix[3];
    const authority = path.slice(path.lastIndexOf("/") + 1);
    const serverName = authority.replace(/:[^:]*$/, "");
    const tls = unix[1].toLowerCase() === "unixs" ? "required" : "optional";
    return { text, address: { path }, problem: undefined, authority, serverName, tls };
  }
  // User info is ignored. Strip it, so that special characters in it (`#`, `%`, `/`) do not break the parsing of the
  // host.
  const plain = webUrl(text) === undefined ? text.replace(/^(https?:\/\/)?.*@/is, "$1") : text;
  const url = webUrl(plain);
  const tls = url === undefined ? "optional" : url.scheme === "https" ? "required" : "never";
  const authority = url?.host ?? plain;
  try {
    if (authority === "") throw new HostPortError("missing address");
    const { host, port } = splitHostPort(authority);
    return { text, address: { host, port: parsePort(port) }, problem: undefined, authority, serverName: host, tls };
  } catch (error) {
    if (!(error instanceof HostPortError)) throw error;
    return {
      text,
      address: { host: authority, port: 0 },
      problem: error.message,
      authority,
      serverName: authority,
      tls,
    };
  }
}

/** Rejoins endpoints that were split at a comma in a password (`http://user:pass,word@host:2379`), and trims whitespace. */
export function rejoinEndpoints(texts: readonly string[]): string[] {
  const remaining = texts.map((text) => text.trim());
  const joined: string[] = [];
  while (remaining.length > 0) {
    const first = remaining.shift() ?? "";
    const isTruncated = first.includes("://") && parseEndpoint(first).problem !== undefined;
    // The rest of a password ends with the next `@`, before another URL begins.
    const end = isTruncated ? remaining.findIndex((text) => /@|:\/\//.test(text)) : -1;
    const hasContinuation = end >= 0 && !remaining[end].includes("://");
    joined.push([first, ...(hasContinuation ? remaining.splice(0, end + 1) : [])].join(","));
  }
  return joined;
}

/** Parses an `http` or `https` URL. Returns undefined for anything else. */
function webUrl(text: string): Url | undefined {
  if (!text.includes("://")) return undefined;
  try {
    const url = Url.parse(text);
    return url.scheme === "http" || url.scheme === "https" ? url : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Whether the connection to an endpoint uses TLS. Without a scheme, it does if a TLS option is set or the first
 * endpoint requires TLS: `https://a:2379,b:2379` must not send a password to `b` in plaintext.
 */
export function usesTls(endpoint: Endpoint, first: Endpoint, hasOption: boolean): boolean {
  if (endpoint.tls !== "optional") return endpoint.tls === "required";
  return hasOption || first.tls === "required";
}
