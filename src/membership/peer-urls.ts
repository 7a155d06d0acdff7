/** Parses peer URLs, singly and in the `--initial-cluster` format. Source: etcd client/pkg/types. */
import { isHostPort } from "../base/host-port.ts";
import { Url } from "../base/url.ts";

/**
 * Validates a peer or client URL and normalizes it as etcd does: lowercase scheme, special characters percent-encoded.
 *
 * @throws {Error} with etcd's message if the URL is invalid.
 */
export function checkUrl(value: string): string {
  const text = trimSpace(value);
  const url = Url.parse(text);
  if (url.scheme === "unix" || url.scheme === "unixs") return url.toString();
  if (url.scheme !== "http" && url.scheme !== "https") {
    throw new Error(`URL scheme must be http, https, unix, or unixs: ${text}`);
  }
  if (!isHostPort(url.host)) throw new Error(`URL address does not have the form "host:port": ${text}`);
  if (url.path !== "") throw new Error(`URL must not contain a path: ${text}`);
  return url.toString();
}

/** Equivalent to Go's `strings.TrimSpace`. JavaScript's `trim` differs: it removes U+FEFF and keeps U+0085. */
export function trimSpace(text: string): string {
  const isSpace = (at: number): boolean => /\p{White_Space}/u.test(text[at]);
  let [start, end] = [0, text.length];
  while (start < end && isSpace(start)) start++;
  while (start < end && isSpace(end - 1)) end--;
  return text.slice(start, end);
}

/** Sorts the URLs and keeps duplicates. @throws {Error} with etcd's message if a URL is invalid or the list is empty. */
export function checkUrls(texts: readonly string[]): string[] {
  if (texts.length === 0) throw new Error("no valid URLs given");
  return texts.map(checkUrl).sort();
}

/** Limit on the total length of a request's URLs. Parsing is not sliced, and precedes authentication. */
const requestUrlsLengthMax = 16 * 1024;

/** Like {@link checkUrls}, for URLs from the network. Returns undefined if they are invalid or too long. */
export function parsePeerUrls(texts: readonly string[]): string[] | undefined {
  if (texts.reduce((length, text) => length + text.length, 0) > requestUrlsLengthMax) return undefined;
  try {
    return checkUrls(texts);
  } catch {
    return undefined;
  }
}

/** A member of the initial cluster. */
export interface NamedUrls {
  readonly name: string;
  /** Sorted. Duplicates are kept, for the caller to reject. */
  readonly peerUrls: readonly string[];
}

/**
 * Parses `name=url,name=url2,other=url`. A name appears once for each of its URLs.
 *
 * @throws {Error} with etcd's message.
 */
export function parseUrlsMap(text: string): NamedUrls[] {
  const urlsByName = new Map<string, string[]>();
  for (const item of text.split(",")) {
    if (item === "") continue;
    const equals = item.indexOf("=");
    const name = equals < 0 ? item : item.slice(0, equals);
    const url = checkUrl(equals < 0 ? "" : item.slice(equals + 1));
    const known = urlsByName.get(name);
    if (known === undefined) urlsByName.set(name, [url]);
    else known.push(url);
  }
  return [...urlsByName].map(([name, peerUrls]) => ({ name, peerUrls: peerUrls.sort() }));
}

/** The inverse of {@link parseUrlsMap}. The output is sorted. */
export function formatUrlsMap(members: readonly NamedUrls[]): string {
  const pairs = members.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`));
  return pairs.sort().join(",");
}
