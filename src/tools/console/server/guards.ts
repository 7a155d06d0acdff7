/**
 * Checks that keep other web pages and other local users away from the operator's credentials.
 *
 * The token travels in the URL fragment and then in `Authorization`. A cookie would also be sent to every other port of
 * the host.
 */
import { createHash, timingSafeEqual, type X509Certificate } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import { ipVersion } from "../../../base/ip.ts";
import { ApiError } from "./api-error.ts";

const contentSecurityPolicy = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join("; ");

/** Sent with every response. */
export const securityHeaders: Readonly<Record<string, string>> = {
  "content-security-policy": contentSecurityPolicy,
  "cache-control": "no-store",
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
  "referrer-policy": "same-origin",
  "x-content-type-options": "nosniff",
  "x-frame-options": "DENY",
};

/** @param host - a name or an address, without brackets. */
export function isLoopback(host: string): boolean {
  return host === "localhost" || host === "::1" || (ipVersion(host) === 4 && host.startsWith("127."));
}

export function certifiesHost(certificate: X509Certificate, host: string): boolean {
  return (ipVersion(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined;
}

/**
 * Rejects DNS rebinding and requests from other origins. Any port is accepted in `Host`, so that an SSH tunnel works.
 *
 * @param certificate - the console's own, if it serves TLS.
 * @throws {ApiError}
 */
export function checkHostAndOrigin(headers: IncomingHttpHeaders, certificate: X509Certificate | undefined): void {
  const authority = (headers.host ?? "").toLowerCase();
  const [, address, name] = /^(?:\[([\da-f:]+)\]|([a-z\d][a-z\d._-]*))(?::\d{1,5})?$/.exec(authority) ?? [];
  const host = address ?? name;
  if (host === undefined || !(isLoopback(host) || (certificate !== undefined && certifiesHost(certificate, host)))) {
    throw new ApiError("rejected", "The Host header is neither a loopback address nor in the console's certificate.");
  }
  const origin = `${certificate === undefined ? "http" : "https"}://${authority}`;
  if (headers.origin !== undefined && headers.origin !== origin) {
    throw new ApiError("rejected", "Requests from another origin are rejected.");
  }
}

/** @throws {ApiError} */
export function checkToken(headers: IncomingHttpHeaders, token: string): void {
  if (!timingSafeEqual(digest(headers.authorization ?? ""), digest(`Bearer ${token}`))) {
    throw new ApiError("no-token", "The access token is missing or wrong.");
  }
}

function digest(text: string): Buffer {
  return createHash("sha256").update(text).digest();
}
