/**
 * Finds out why an endpoint cannot be reached, and what to do about it. Most errors identify their cause. A server that
 * merely closes the connection does not, so it is asked whether it speaks TLS or HTTP/1.1, without a password or token.
 */
import { messageOf } from "../../../base/errors.ts";
import type { ClientSecurity } from "../../../client/channel.ts";
import type { LinkStatus } from "../../../client/link.ts";
import type { ConnectionCause } from "../../../client/client-error.ts";
import { dialText } from "../../../client/dial-text.ts";
import { NetworkError } from "../../../platform/network.ts";
import { readExpiry } from "../../../platform/node/certificate-expiry.ts";
import { NodeClock } from "../../../platform/node/clock.ts";
import { NodeNetwork } from "../../../platform/node/network.ts";
import { createStderrLogger } from "../../../platform/node/stderr-logger.ts";
import { httpGet } from "../../shared/http-get.ts";

export type Cause = Omit<ConnectionCause, "endpoint">;

const probeTimeoutMs = 1_000;
const useClientUrl = "use a URL from the member's --listen-client-urls, usually port 2379";

/** For a link that is not connected. */
export async function causeOf(link: LinkStatus, security: ClientSecurity | undefined): Promise<Cause> {
  const { endpoint, failure, isSecure } = link;
  if (endpoint.problem !== undefined) {
    return { kind: "other", text: `${endpoint.problem}; write an endpoint as https://host:2379 or host:2379` };
  }
  const code = failure?.error instanceof NetworkError ? failure.error.code : "";
  const message = failure?.error === undefined ? "" : messageOf(failure.error);
  if (message.startsWith("lookup ")) {
    return { kind: "dns", text: `the host name does not resolve (${message}); check --endpoints and DNS` };
  }
  if (failure === undefined || code === "ETIMEDOUT") {
    // A server without TLS may take the handshake for the start of an HTTP request, and wait for the rest.
    if (isSecure && failure?.isConnected !== true && (await speaksPlaintext(link))) return notTlsCause;
    const reason =
      failure?.isConnected === true
        ? "the server accepted the connection but sent no response; the member may be paused or overloaded"
        : "no response while connecting; the host may be down, a firewall may drop packets, or the member may be paused";
    return { kind: "no-response", text: reason };
  }
  if (code === "ECONNREFUSED") {
    const text = "connection refused: nothing listens there; check that the member is running, and check --endpoints";
    return { kind: "refused", text };
  }
  if (!failure.isConnected && !["ETLS", "ECONNRESET", "EPIPE"].includes(code)) {
    return { kind: "unreachable", text: `${dialText(endpoint.address, failure.error)}; check --endpoints` };
  }
  const cause = isSecure ? await tlsCause(link, message, security) : await plaintextCause(link);
  const port = "port" in endpoint.address ? endpoint.address.port : 0;
  const role = cause.kind === "not-grpc" ? undefined : { 2380: "peer", 2381: "metrics" }[port];
  return role === undefined
    ? cause
    : { ...cause, text: `${cause.text} (${port} is usually the ${role} port, not 2379)` };
}

async function plaintextCause(link: LinkStatus): Promise<Cause> {
  if (await speaksTls(link)) {
    const text =
      "the server expects TLS, but the connection is plaintext; use https:// and --cacert, " +
      "and --cert and --key if it requires a client certificate";
    return { kind: "tls-required", text };
  }
  return (await httpServerCause(link, "http")) ?? closedCause;
}

const notTlsCause: Cause = {
  kind: "not-tls",
  text: "the server does not use TLS on this port; use http:// in --endpoints",
};

const closedCause: Cause = {
  kind: "other",
  text: "the server closed the connection without a gRPC response; it may be stopping, a proxy without a backend, or not etcd",
};

async function tlsCause(link: LinkStatus, message: string, security: ClientSecurity | undefined): Promise<Cause> {
  if (message.startsWith("tls: failed to verify certificate")) return serverCertificateCause(message, security);
  if (message.includes("protocol version")) {
    return { kind: "other", text: `no common TLS version (${message}); check the member's --tls-min-version` };
  }
  if (message.includes("ALPN") || message.includes("no application protocol")) {
    const text = `the server does not offer HTTP/2, which gRPC needs; ${useClientUrl}`;
    return (await httpServerCause(link, "https", security)) ?? { kind: "not-grpc", text };
  }
  if (!message.startsWith("remote error")) {
    if (message.includes("does not look like a TLS handshake")) return notTlsCause;
    if (link.failure?.isConnected !== true && !(await speaksTls(link))) {
      return (await speaksPlaintext(link)) ? notTlsCause : closedCause;
    }
    const other = await httpServerCause(link, "https", security);
    if (other !== undefined) return other;
  }
  return clientCertificateCause(message, security?.certFile);
}

function serverCertificateCause(message: string, security: ClientSecurity | undefined): Cause {
  const reason = message.replace("tls: failed to verify certificate: ", "");
  if (reason.includes("unknown authority")) {
    const trusted = security?.caFile === undefined ? "the system's trust store" : security.caFile;
    const text = `the server's certificate is signed by an unknown authority, not one in ${trusted}; pass the cluster's CA certificate in --cacert`;
    return { kind: "unknown-ca", text };
  }
  if (/is valid for|not valid for any|IP SANs|Common Name/.test(reason)) {
    const text = `the server's certificate is for another name (${reason}); use one of its names in --endpoints, or reissue it`;
    return { kind: "wrong-name", text };
  }
  const fix = reason.includes("expired") ? "renew it, or correct this machine's clock" : "reissue it";
  return { kind: "server-certificate", text: `the server's certificate is invalid (${reason}); ${fix}` };
}

async function clientCertificateCause(message: string, certFile: string | undefined): Promise<Cause> {
  // A server that closes the connection without an alert may have another reason.
  const isCertain = /^remote error.*certificate/.test(message);
  const server = isCertain ? "the server" : "the server closed the TLS connection, probably because it";
  if (certFile === undefined) {
    return {
      kind: "client-certificate-missing",
      text: `${server} requires a client certificate; pass --cert and --key`,
    };
  }
  const kind = "client-certificate-rejected";
  const expiry = await readExpiry(certFile, "chain");
  if (expiry !== undefined && expiry.notAfter < new NodeClock().now()) {
    const time = new Date(expiry.notAfter).toISOString().replace(".000", "");
    return { kind, text: `the client certificate ${certFile} expired at ${time}; renew it` };
  }
  const detail = /^remote error: tls: (.*)|(x509: .*)/.exec(message)?.slice(1).join("");
  const text =
    `${server} rejected the client certificate ${certFile}${detail === undefined ? "" : ` (${detail})`}; ` +
    "use one for client authentication from a CA in the member's --trusted-ca-file; the server log has the reason";
  return { kind, text };
}

/** Identifies a port that serves HTTP but not etcd's gRPC API. Undefined if it does not respond to HTTP/1.1. */
export async function httpServerCause(
  link: LinkStatus,
  scheme: "http" | "https",
  security?: ClientSecurity,
): Promise<Cause | undefined> {
  const members = await statusOf(link, scheme, "/members", security);
  if (members === undefined) return undefined;
  const isMetrics = members !== 200 && (await statusOf(link, scheme, "/metrics", security)) === 200;
  const what = members === 200 ? "a peer port" : isMetrics ? "a metrics or HTTP-only port" : "an HTTP server";
  return { kind: "not-grpc", text: `this is ${what}, not etcd's client port; ${useClientUrl}` };
}

async function statusOf(
  { endpoint }: LinkStatus,
  scheme: string,
  path: string,
  security?: ClientSecurity,
): Promise<number | undefined> {
  if ("path" in endpoint.address) return undefined;
  return httpGet(`${scheme}://${endpoint.authority}`, path, { timeoutMs: probeTimeoutMs, security }).then(
    ({ head }) => head.status,
    () => undefined,
  );
}

/** Go's HTTPS servers respond to a plaintext request with status 400. */
async function speaksPlaintext(link: LinkStatus): Promise<boolean> {
  return ((await statusOf(link, "http", "/version")) ?? 400) !== 400;
}

/** Whether a handshake completes or ends with an alert. Nothing is sent afterwards, so the server is not verified. */
async function speaksTls({ endpoint: { address, serverName } }: LinkStatus): Promise<boolean> {
  const tls = { serverName, verifiesServer: false, alpn: ["h2", "http/1.1"], log: createStderrLogger("fatal") };
  try {
    (await new NodeNetwork().connect(address, { timeoutMs: probeTimeoutMs, tls, proxy: "grpc" })).destroy();
    return true;
  } catch (error) {
    return messageOf(error).startsWith("remote error");
  }
}
