/**
 * Parses and formats URLs like Go's `net/url`. Node's `URL` follows browser rules instead: it rejects `etcd.1` as an
 * invalid IPv4 address, accepts `127.1`, rejects zones (`[fe80::1%25eth0]`) and named Unix sockets, and appends a slash
 * after the port. Members store and compare URLs as strings, so quorate must format them exactly as etcd does.
 *
 *     scheme://user:password@host:port/path?query#fragment
 *     scheme:opaque?query#fragment
 *
 * The error messages are Go's. A host may contain colons before the port's colon, as in the Go version of etcd 3.6.
 *
 * @see Go's net/url/url.go
 */
import { ipVersion } from "./ip.ts";
import { quote } from "./quote.ts";

/** `parse "x": missing protocol scheme`. */
export class UrlError extends Error {
  override readonly name = "UrlError";

  constructor(text: string, reason: string) {
    super(`parse ${quote(text)}: ${reason}`);
  }
}

interface Parts {
  readonly scheme: string;
  readonly opaque: string;
  readonly user: User | undefined;
  readonly host: string;
  readonly path: string;
  readonly escapedPath: string;
  readonly search: string;
  readonly hash: string;
  readonly omitsHost: boolean;
}

interface User {
  readonly name: string;
  readonly password: string | undefined;
}

/** A URL or a relative reference. Without a scheme and host, it has only a path. */
export class Url implements Parts {
  /** Lowercase; empty if absent. */
  readonly scheme: string;
  /** The text after the scheme unless it starts with a slash: `localhost:2379` in `unix:localhost:2379`. */
  readonly opaque: string;
  /** Must never be logged or sent to a DNS server. */
  readonly user: User | undefined;
  /** `host`, `host:port` or `[v6%zone]:port`. */
  readonly host: string;
  /** Decoded. */
  readonly path: string;
  /** The path as written, if that is a valid encoding. */
  readonly escapedPath: string;
  /** Includes the `?`, so that an empty query is preserved; empty if absent. */
  readonly search: string;
  /** Encoded, including the `#`; empty if absent. */
  readonly hash: string;
  /** `unix:/path`, not `unix:///path`. */
  readonly omitsHost: boolean;

  private constructor(parts: Parts) {
    this.scheme = parts.scheme;
    this.opaque = parts.opaque;
    this.user = parts.user;
    this.host = parts.host;
    this.path = parts.path;
    this.escapedPath = parts.escapedPath;
    this.search = parts.search;
    this.hash = parts.hash;
    this.omitsHost = parts.omitsHost;
  }

  /** @throws {UrlError} */
  static parse(text: string): Url {
    const hash = text.indexOf("#");
    const beforeHash = hash < 0 ? text : text.slice(0, hash);
    const fragment = hash < 0 ? "" : text.slice(hash + 1);
    const parts = withUrlError(beforeHash, () => parse(bytesOf(beforeHash)));
    return new Url({
      ...parts,
      hash: fragment === "" ? "" : `#${withUrlError(text, () => decode(fragment, "fragment").escaped)}`,
    });
  }

  /** @param host - with port; decoded. */
  withHost(host: string): Url {
    return Url.#copyWith(this, { host });
  }

  /** A copy with another path and query, both given in encoded form. */
  withPath(path: string, search = ""): Url {
    const { decoded, escaped } = decode(path, "path");
    return Url.#copyWith(this, { path: decoded, escapedPath: escaped, search, hash: "" });
  }

  static #copyWith(parts: Parts, changes: Partial<Parts>): Url {
    return new Url({ ...parts, ...changes });
  }

  /** Without brackets and port. */
  get hostname(): string {
    const match = /^\[(.*)\](?::\d*)?$/.exec(this.host);
    return match?.[1] ?? this.host.replace(/:\d*$/, "");
  }

  /** Decimal digits; empty if absent. */
  get port(): string {
    return /:(\d*)$/.exec(this.host.replace(/^\[.*\]/, ""))?.[1] ?? "";
  }

  /** The scheme and host, for logs and messages. */
  get origin(): string {
    return `${this.scheme}://${escape(this.host, "host")}`;
  }

  /** The value for the HTTP `Host` header. Omits the zone, which is meaningful only on this machine. */
  get authority(): string {
    return escape(this.host.replace(/%.*\]/, "]"), "host");
  }

  toString(): string {
    const { scheme, opaque, user, host, escapedPath, search, hash } = this;
    let text = scheme === "" ? "" : `${scheme}:`;
    if (opaque === "") {
      const hasHost = host !== "" || user !== undefined;
      if (hasHost || (scheme !== "" && !this.omitsHost && escapedPath !== "")) text += "//";
      if (user !== undefined) text += `${formatUser(user)}@`;
      text += escape(host, "host");
      if (escapedPath !== "" && !escapedPath.startsWith("/") && host !== "") text += "/";
      if (text === "" && escapedPath.split("/", 1)[0].includes(":")) text = "./";
      text += escapedPath;
    } else {
      text += opaque;
    }
    return text + search + hash;
  }
}

function formatUser({ name, password }: User): string {
  return escape(name, "user") + (password === undefined ? "" : `:${escape(password, "user")}`);
}

function withUrlError<T>(text: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (error instanceof ParseFailure) throw new UrlError(text, error.message);
    throw error;
  }
}

/** A parse failure, which {@link withUrlError} turns into a {@link UrlError} that includes the input. */
class ParseFailure extends Error {}

/** The functions below operate on Latin-1 strings, with one character per byte. */
function fail(reason: string): never {
  throw new ParseFailure(reason);
}

function parse(text: string): Omit<Parts, "hash"> {
  // oxlint-disable-next-line no-control-regex -- this check is for control characters
  if (/[\x00-\x1f\x7f]/.test(text)) fail("net/url: invalid control character in URL");
  const none = {
    scheme: "",
    opaque: "",
    user: undefined,
    host: "",
    path: "",
    escapedPath: "",
    search: "",
    omitsHost: false,
  };
  if (text === "*") return { ...none, path: "*", escapedPath: "*" };
  if (text.startsWith(":")) fail("missing protocol scheme");
  const rawScheme = /^([a-zA-Z][a-zA-Z0-9+.-]*):/.exec(text)?.[1];
  const scheme = rawScheme?.toLowerCase() ?? "";
  const afterScheme = rawScheme === undefined ? text : text.slice(rawScheme.length + 1);
  const question = afterScheme.indexOf("?");
  let rest = question < 0 ? afterScheme : afterScheme.slice(0, question);
  const search = question < 0 ? "" : textOf(afterScheme.slice(question));
  if (!rest.startsWith("/")) {
    if (scheme !== "") return { ...none, scheme, opaque: textOf(rest), search };
    if (rest.split("/", 1)[0].includes(":")) fail("first path segment in URL cannot contain colon");
  }
  let authority: Pick<Parts, "user" | "host"> = { user: undefined, host: "" };
  const hasAuthority = rest.startsWith("//") && (scheme !== "" || !rest.startsWith("///"));
  if (hasAuthority) {
    const slash = rest.indexOf("/", 2);
    authority = parseAuthority(rest.slice(2, slash < 0 ? undefined : slash));
    rest = slash < 0 ? "" : rest.slice(slash);
  }
  const { decoded: path, escaped: escapedPath } = decode(textOf(rest), "path");
  const omitsHost = !hasAuthority && scheme !== "" && rest.startsWith("/");
  return { scheme, opaque: "", ...authority, path, escapedPath, search, omitsHost };
}

function parseAuthority(text: string): Pick<Parts, "user" | "host"> {
  const at = text.lastIndexOf("@");
  const host = textOf(parseHost(text.slice(at + 1)));
  if (at < 0) return { user: undefined, host };
  const info = text.slice(0, at);
  if (!/^[\w\-.:~!$&'()*+,;=%@]*$/.test(info)) fail("net/url: invalid userinfo");
  const colon = info.indexOf(":");
  const name = textOf(unescape(colon < 0 ? info : info.slice(0, colon), "user"));
  return { user: { name, password: colon < 0 ? undefined : textOf(unescape(info.slice(colon + 1), "user")) }, host };
}

function parseHost(text: string): string {
  const open = text.lastIndexOf("[");
  if (open > 0) fail("invalid IP-literal");
  if (open < 0) {
    const colon = text.lastIndexOf(":");
    if (colon >= 0) checkPort(text.slice(colon));
    return unescape(text, "host");
  }
  const close = text.lastIndexOf("]");
  if (close < 0) fail("missing ']' in host");
  const port = text.slice(close + 1);
  checkPort(port);
  const inside = text.slice(1, close);
  const zone = inside.indexOf("%25");
  const address =
    zone < 0
      ? unescape(inside, "host")
      : unescape(inside.slice(0, zone), "host") + unescape(inside.slice(zone), "zone");
  const version = ipVersion(textOf(address));
  if (version === 0) fail(`invalid host: ParseAddr(${quote(textOf(address))}): unable to parse IP`);
  if (version === 4) fail("invalid IP-literal");
  return `[${address}]${port}`;
}

/** @param text - with its colon. */
function checkPort(text: string): void {
  if (text !== "" && !/^:\d*$/.test(text)) fail(`invalid port ${quote(textOf(text))} after host`);
}

type Component = "path" | "host" | "zone" | "user" | "fragment";

const hostSymbols = "-_.~!$&'()*+,;=:[]<>\"";

/** The characters other than letters and digits that need no escaping. */
const unescapedSymbols: Readonly<Record<Component, string>> = {
  path: "-_.~$&+,/:;=@",
  host: hostSymbols,
  zone: hostSymbols,
  user: "-_.~$&+,;=",
  fragment: "-_.~$&+,/:;=?@!()*",
};

function isPlain(character: string, component: Component): boolean {
  return /[a-zA-Z0-9]/.test(character) || unescapedSymbols[component].includes(character);
}

/** Decodes a path or fragment. `escaped` is the input if that is a valid encoding. */
function decode(text: string, component: "path" | "fragment"): { decoded: string; escaped: string } {
  const decoded = textOf(unescape(bytesOf(text), component));
  const isValid = Array.from(text).every(
    (character) => isPlain(character, component) || "!$&'()*+,;=:@[]%".includes(character),
  );
  return { decoded, escaped: isValid ? text : escape(decoded, component) };
}

function unescape(text: string, component: Component): string {
  const isHost = component === "host" || component === "zone";
  let result = "";
  for (let index = 0; index < text.length; index++) {
    const character = text[index];
    if (character !== "%") {
      if (isHost && character < "\x80" && !isPlain(character, component)) {
        fail(`invalid character ${quote(character)} in host name`);
      }
      result += character;
      continue;
    }
    const escaped = text.slice(index, index + 3);
    const code = /^%[0-9a-fA-F]{2}$/.test(escaped) ? Number.parseInt(escaped.slice(1), 16) : -1;
    const decoded = String.fromCharCode(code);
    const isAllowed =
      code >= 0 &&
      (!isHost ||
        escaped === "%25" ||
        (component === "host" ? code >= 0x80 : decoded === " " || isPlain(decoded, component)));
    if (!isAllowed) fail(`invalid URL escape ${quote(textOf(escaped))}`);
    result += decoded;
    index += 2;
  }
  return result;
}

/** Takes an ordinary string, not a Latin-1 byte string. */
function escape(text: string, component: Component): string {
  let result = "";
  for (const byte of bytesOf(text)) {
    result += isPlain(byte, component) ? byte : `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`;
  }
  return result;
}

function bytesOf(text: string): string {
  return Buffer.from(text, "utf8").toString("latin1");
}

function textOf(bytes: string): string {
  return Buffer.from(bytes, "latin1").toString("utf8");
}
