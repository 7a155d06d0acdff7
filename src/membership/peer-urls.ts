/** Peer URLs as people give them: one by one, and as the list of a whole cluster. Source: etcd client/pkg/types. */
import { isHostPort } from "../base/host-port.ts";
import { Url } from "../base/url.ts";

/**
 * One URL that members or clients listen at, as etcd keeps it: the scheme in small letters, odd signs encoded.
 *
 * @throws {Error} with etcd's text when it is none.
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

/** As Go's `strings.TrimSpace`. JavaScript's `trim` also removes U+FEFF, and keeps U+0085. */
export function trimSpace(text: string): string {
  const isSpace = (at: number): boolean => /\p{White_Space}/u.test(text[at]);
  let [start, end] = [0, text.length];
  while (start < end && isSpace(start)) start++;
  while (start < end && isSpace(end - 1)) end--;
  return text.slice(start, end);
}

/** Sorted; one that was given twice stands twice. @throws {Error} with etcd's text, also when there is none. */
export function checkUrls(texts: readonly string[]): string[] {
  if (texts.length === 0) throw new Error("no valid URLs given");
  return texts.map(checkUrl).sort();
}

/** For all URLs of a request together. Parsing is not sliced, and precedes authentication. */
const requestUrlsLengthMax = 16 * 1024;

/** As {@link checkUrls}, for URLs from the network. Undefined if they are invalid or too long. */
export function parsePeerUrls(texts: readonly string[]): string[] | undefined {
  if (texts.reduce((length, text) => length + text.length, 0) > requestUrlsLengthMax) return undefined;
  try {
    return checkUrls(texts);
  } catch {
    return undefined;
  }
}

/** A member of a cluster that does not exist yet. */
export interface NamedUrls {
  readonly name: string;
  /** Sorted. One that was given twice stands twice: the caller refuses it. */
  readonly peerUrls: readonly string[];
}

/**
 * `name=url,name=url2,other=url`: a name may stand several times, once for each of its URLs.
 *
 * @throws {Error} with etcd's text.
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

/** The same as one text, sorted. */
export function formatUrlsMap(members: readonly NamedUrls[]): string {
  const pairs = members.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`));
  return pairs.sort().join(",");
}
