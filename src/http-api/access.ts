/**
 * Access control for the client HTTP endpoints: the host whitelist (against DNS rebinding, CVE-2018-5702), CORS, and
 * rejection of gateway callers that expect their certificate to identify a user.
 *
 * @see etcd server/embed/serve.go, `accessController`
 */
import type { HandlerRequest, HandlerResponse } from "./handler.ts";
import type { TlsIdentity } from "../platform/network.ts";
import { sendError } from "./responses.ts";

export interface AccessRules {
  /** `*` alone allows every origin. */
  readonly cors: readonly string[];
  /** `*` or an empty list allows every host. */
  readonly hostWhitelist: readonly string[];
  /** Called when a request's Host is not on the whitelist. */
  readonly onRejectedHost?: (host: string) => void;
  /** Called for every request that these rules reject. */
  readonly onDenied?: (request: HandlerRequest, subject: AccessSubject, reason: string) => void;
  /**
   * The gateway's path prefix, while gRPC treats certificate common names as user names. The gateway does not, so a
   * caller with such a certificate gets an error instead of being served anonymously.
   */
  readonly commonNameRejectedPath?: () => string | undefined;
}

/** Inputs of the rules in addition to the request. */
export interface AccessSubject {
  /** Undefined on a plain connection. */
  readonly tls: TlsIdentity | undefined;
  /** Undefined if the request target is not a valid URL. */
  readonly path: string | undefined;
}

/** Sets the CORS headers and responds to requests that need no handler. @returns true if it responded. */
export function applyAccessRules(
  rules: AccessRules,
  request: HandlerRequest,
  response: HandlerResponse,
  { tls, path }: AccessSubject,
): boolean {
  if (tls === undefined) {
    const host = hostName(request.headers.host ?? "");
    const allHosts = rules.hostWhitelist.length === 0 || rules.hostWhitelist.includes("*");
    if (!allHosts && !rules.hostWhitelist.includes(host)) {
      rules.onRejectedHost?.(host);
      rules.onDenied?.(request, { tls, path }, "the Host header is not in --host-whitelist");
      sendError(response, 421, unrecognisedHost(host));
      return true;
    }
  } else if (tls.verified && (tls.commonName ?? "") !== "") {
    const gatewayPath = rules.commonNameRejectedPath?.();
    if (gatewayPath !== undefined && path?.startsWith(gatewayPath) === true) {
      rules.onDenied?.(request, { tls, path }, commonNameIgnored);
      sendError(response, 400, commonNameIgnored);
      return true;
    }
  }
  const origin = allowedOrigin(rules.cors, request.headers.origin);
  if (origin !== undefined) {
    response.setHeader("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE");
    response.setHeader("Access-Control-Allow-Origin", origin);
    response.setHeader("Access-Control-Allow-Headers", "accept, content-type, authorization");
  }
  if (request.method !== "OPTIONS") return false;
  response.writeHead(200, { "Content-Length": 0 });
  response.end();
  return true;
}

function allowedOrigin(cors: readonly string[], origin: string | undefined): string | undefined {
  if (cors.includes("*")) return "*";
  return origin !== undefined && cors.includes(origin) ? origin : undefined;
}

function hostName(header: string): string {
  const bracketed = /^\[([^\]]*)\]/.exec(header);
  if (bracketed !== null) return bracketed[1];
  const colon = header.lastIndexOf(":");
  return colon < 0 ? header : header.slice(0, colon);
}

/** This message and the next are etcd's, because operators search for them. */
const commonNameIgnored =
  "CommonName of client sending a request against gateway will be ignored and not used as expected";

function unrecognisedHost(host: string): string {
  return `
etcd received your request, but the Host header was unrecognized.

To fix this, choose one of the following options:
- Enable TLS, then any HTTPS request will be allowed.
- Add the hostname you want to use to the whitelist in settings.
  - e.g. etcd --host-whitelist ${JSON.stringify(host)}

This requirement has been added to help prevent "DNS Rebinding" attacks (CVE-2018-5702).
`;
}
