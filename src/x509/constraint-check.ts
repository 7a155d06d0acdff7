/**
 * Checks the subject alternative names in a chain against the name constraints of the CAs above them (RFC 5280, section
 * 4.2.1.10). As in Go, every name is checked, not only the requested host.
 */
import { quote } from "../base/quote.ts";
import type { Certificate } from "./certificate.ts";
import { ipText, parseIp, withoutMapping } from "./ip.ts";
import type { Network, Subtrees } from "./name-constraints.ts";
import { isDomain, lowerCase, type Mailbox, parseMailbox } from "./names.ts";

/**
 * Checks every certificate of a chain against the constraints of those above it.
 *
 * @param chain - leaf first.
 * @returns Go's error message for the first violation, or undefined.
 */
export function constraintViolation(chain: readonly Certificate[]): string | undefined {
  for (const [index, { alternativeNames }] of chain.entries()) {
    if (alternativeNames === undefined) continue;
    const constraints = chain.slice(index + 1).flatMap((issuer) => issuer.nameConstraints ?? []);
    if (constraints.length === 0) continue;
    const names = namesToCheck(alternativeNames);
    if (typeof names === "string") return names;
    for (const { permitted, excluded } of constraints) {
      const violation = names.map((name) => name(permitted, excluded)).find((text) => text !== undefined);
      if (violation !== undefined) return violation;
    }
  }
  return undefined;
}

/** Checks one name against one CA's constraints. Returns an error message if it violates them. */
type NameCheck = (permitted: Subtrees, excluded: Subtrees) => string | undefined;

/** @returns an error message if a name cannot be matched against constraints at all. */
function namesToCheck({
  ips,
  hosts,
  uris,
  mailboxes,
}: NonNullable<Certificate["alternativeNames"]>): NameCheck[] | string {
  const checks: NameCheck[] = [];
  for (const ip of ips) {
    const find = ({ networks }: Subtrees): string | undefined => {
      const found = networks.find((network) => contains(network, ip));
      return found && networkText(found);
    };
    checks.push(checkOf("IP address", ipText(ip), find, ({ networks }) => networks.length));
  }
  for (const host of hosts) {
    if (!isDomain(host)) return `x509: cannot parse dnsName ${quote(host)}`;
    checks.push((permitted, excluded) => {
      const isPermitted = permitted.hosts.length === 0 || findDomain(permitted.hosts, host) !== undefined;
      if (!isPermitted) return notPermitted("DNS name", host);
      const found = findDomain(excluded.hosts, host) ?? findWildcardOverlap(excluded.hosts, host);
      return found === undefined ? undefined : isExcluded("DNS name", host, found);
    });
  }
  for (const uri of uris) {
    const host = uri.host.replace(/:\d*$/, "");
    const isIp = host.startsWith("[") || parseIp(host) !== undefined;
    if (isIp || host === "") {
      return `URI with ${isIp ? "IP" : "empty host"} (${quote(uri.toString())}) cannot be matched against constraints`;
    }
    const find = ({ uriHosts }: Subtrees): string | undefined => findDomain(uriHosts, host);
    checks.push(checkOf("URI", uri.toString(), find, ({ uriHosts }) => uriHosts.length));
  }
  for (const text of mailboxes) {
    const mailbox = parseMailbox(text);
    if (mailbox === undefined) return `cannot parse rfc822Name ${quote(text)}`;
    const find = (trees: Subtrees): string | undefined => findMailbox(trees.mailboxes, mailbox);
    const canonical = `${mailbox.local}@${lowerCase(mailbox.domain)}`;
    checks.push(checkOf("email address", canonical, find, (trees) => trees.mailboxes.length));
  }
  return checks;
}

function checkOf(
  kind: string,
  name: string,
  find: (trees: Subtrees) => string | undefined,
  countOf: (trees: Subtrees) => number,
): NameCheck {
  return (permitted, excluded) => {
    if (countOf(permitted) > 0 && find(permitted) === undefined) return notPermitted(kind, name);
    const found = find(excluded);
    return found === undefined ? undefined : isExcluded(kind, name, found);
  };
}

function notPermitted(kind: string, name: string): string {
  return `${kind} ${quote(name)} is not permitted by any constraint`;
}

function isExcluded(kind: string, name: string, constraint: string): string {
  return `${kind} ${quote(name)} is excluded by constraint ${quote(constraint)}`;
}

/** `example.com` matches itself and its subdomains, `.example.com` only subdomains, and the empty constraint every name. */
function findDomain(constraints: readonly string[], name: string): string | undefined {
  const normalized = lowerCase(name);
  return constraints.find((constraint) => {
    const tree = lowerCase(constraint);
    return tree === "" || normalized === tree || normalized.endsWith(tree.startsWith(".") ? tree : `.${tree}`);
  });
}

/** A wildcard such as `*.example.com` would also cover an excluded `secret.example.com`. */
function findWildcardOverlap(excluded: readonly string[], name: string): string | undefined {
  if (!name.startsWith("*")) return undefined;
  const parent = parentOf(name);
  return parent === "" ? undefined : excluded.find((constraint) => parentOf(constraint) === parent);
}

function parentOf(name: string): string {
  const dot = name.indexOf(".");
  return dot < 0 ? "" : lowerCase(name.slice(dot));
}

function findMailbox(constraints: readonly string[], { local, domain }: Mailbox): string | undefined {
  const exact = constraints.find((constraint) => {
    const normalized = constraint.includes("@") ? parseMailbox(constraint) : undefined;
    return normalized?.local === local && lowerCase(normalized.domain) === lowerCase(domain);
  });
  const domains = constraints.filter((constraint) => !constraint.includes("@"));
  return exact ?? findDomain(domains, domain);
}

function contains({ address, mask }: Network, ip: Uint8Array): boolean {
  if (address.length !== ip.length) return false;
  const [tree, normalized] = [withoutMapping(address), withoutMapping(ip)];
  if (tree.length !== normalized.length) return false;
  const bits = mask.subarray(mask.length - tree.length);
  return normalized.every((byte, index) => (byte & bits[index]) === (tree[index] & bits[index]));
}

function networkText({ address, mask }: Network): string {
  const bits = Array.from(mask, (byte) => byte.toString(2).replaceAll("0", "").length).reduce(
    (sum, ones) => sum + ones,
    0,
  );
  return `${ipText(address)}/${bits}`;
}
