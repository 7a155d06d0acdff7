/** Hostname verification as in Go's `VerifyHostname`: only subject alternative names count, never the common name. */
import { equalBytes } from "../base/bytes.ts";
import type { Certificate } from "./certificate.ts";
import { CertificateError } from "./certificate-error.ts";
import { ipText, parseIp, withoutMapping } from "./ip.ts";
import { lowerCase } from "./names.ts";

/** With this many names or more, the error message gives their count instead of listing them. */
const namesInTextMax = 100;

/** @param host - a DNS name or an IP address. An IPv6 address may be in brackets. */
export function isValidFor({ alternativeNames }: Certificate, host: string): boolean {
  if (alternativeNames === undefined) return false;
  const ip = parseIp(withoutBrackets(host));
  if (ip !== undefined) {
    return alternativeNames.ips.some((candidate) => equalBytes(withoutMapping(candidate), withoutMapping(ip)));
  }
  const lowerHost = lowerCase(host);
  const isHostName = isHost(lowerHost.replace(/\.$/, ""));
  return alternativeNames.hosts.some((pattern) => {
    if (isHostName && isPattern(pattern)) return matches(lowerCase(pattern), lowerHost.replace(/\.$/, ""));
    return ![lowerHost, pattern].some((name) => name === "" || name === ".") && lowerCase(pattern) === lowerHost;
  });
}

/** @throws {CertificateError} if the certificate is not valid for this host. */
export function checkHost(certificate: Certificate, host: string): void {
  if (!isValidFor(certificate, host)) throw new CertificateError(mismatchText(certificate, host));
}

function mismatchText({ alternativeNames, subject }: Certificate, host: string): string {
  const name = parseIp(withoutBrackets(host)) === undefined ? host : withoutBrackets(host);
  const parts = lowerCase(name.replace(/\.$/, ""));
  if (alternativeNames === undefined && subject.commonName !== "" && matches(lowerCase(subject.commonName), parts)) {
    return "x509: certificate relies on legacy Common Name field, use SANs instead";
  }
  const { ips = [], hosts = [] } = alternativeNames ?? {};
  const isIp = parseIp(name) !== undefined;
  if (isIp && ips.length === 0) {
    return `x509: cannot validate certificate for ${name} because it doesn't contain any IP SANs`;
  }
  const names = isIp ? ips.map(ipText) : hosts;
  if (names.length >= namesInTextMax) {
    return `x509: certificate is valid for ${names.length} ${isIp ? "IP SANs" : "names"}, but none matched ${name}`;
  }
  const list = names.join(", ");
  if (list === "") return `x509: certificate is not valid for any names, but wanted to match ${name}`;
  return `x509: certificate is valid for ${list}, not ${name}`;
}

/** A `*` is a wildcard only as the entire leftmost label. */
function matches(pattern: string, host: string): boolean {
  const [patternLabels, hostLabels] = [pattern.split("."), host.split(".")];
  if (patternLabels.length !== hostLabels.length) return false;
  return patternLabels.every((label, index) => label === hostLabels[index] || (index === 0 && label === "*"));
}

function isPattern(name: string): boolean {
  return name.startsWith("*.") ? isHost(name.slice(2)) : isHost(name);
}

/** Allows underscores, which are invalid in host names but common in practice. */
function isHost(name: string): boolean {
  return /^[A-Za-z0-9_][A-Za-z0-9_-]*(?:\.[A-Za-z0-9_][A-Za-z0-9_-]*)*$/.test(name);
}

function withoutBrackets(host: string): string {
  return /^\[(.+)\]$/.exec(host)?.[1] ?? host;
}
