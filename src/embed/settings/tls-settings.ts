/**
 * Converts the TLS flags into settings for listeners and dialers. The error messages are etcd's.
 *
 * @see etcd server/embed/etcd.go and client/pkg/transport/listener.go
 */
import { join } from "node:path";
import { messageOf } from "../../base/errors.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Platform } from "../../platform/platform.ts";
import type { ClientTls, ServerTls, TlsMaterial, TlsVersion } from "../../platform/tls.ts";
import type { Host } from "../host/host.ts";
import type { FlagValues } from "./flags.ts";
import { autoTlsPair } from "./auto-tls.ts";
import { dialRejectionLog, rejectionLog } from "./tls-log.ts";

/** Go's cipher suite names → OpenSSL's. TLS 1.3 suites map to "" because they are always enabled, as in Go. */
const cipherNames: Readonly<Record<string, string>> = {
  TLS_AES_128_GCM_SHA256: "",
  TLS_AES_256_GCM_SHA384: "",
  TLS_CHACHA20_POLY1305_SHA256: "",
  TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA: "ECDHE-ECDSA-AES128-SHA",
  TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA: "ECDHE-ECDSA-AES256-SHA",
  TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA: "ECDHE-RSA-AES128-SHA",
  TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA: "ECDHE-RSA-AES256-SHA",
  TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256: "ECDHE-ECDSA-AES128-GCM-SHA256",
  TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384: "ECDHE-ECDSA-AES256-GCM-SHA384",
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256: "ECDHE-RSA-AES128-GCM-SHA256",
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384: "ECDHE-RSA-AES256-GCM-SHA384",
  TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256: "ECDHE-RSA-CHACHA20-POLY1305",
  TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256: "ECDHE-ECDSA-CHACHA20-POLY1305",
  TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305: "ECDHE-RSA-CHACHA20-POLY1305",
  TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305: "ECDHE-ECDSA-CHACHA20-POLY1305",
  TLS_RSA_WITH_AES_128_GCM_SHA256: "AES128-GCM-SHA256",
  TLS_RSA_WITH_AES_256_GCM_SHA384: "AES256-GCM-SHA384",
  TLS_RSA_WITH_AES_128_CBC_SHA: "AES128-SHA",
  TLS_RSA_WITH_AES_256_CBC_SHA: "AES256-SHA",
  TLS_RSA_WITH_AES_128_CBC_SHA256: "AES128-SHA256",
  TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256: "ECDHE-ECDSA-AES128-SHA256",
  TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256: "ECDHE-RSA-AES128-SHA256",
};

/** Insecure suites that Go still supports, and that upstream etcd therefore accepts. */
const brokenCiphers = /^TLS_(?:RSA|ECDHE_RSA|ECDHE_ECDSA)_WITH_(?:RC4_128_SHA|3DES_EDE_CBC_SHA)$/;

export function isSecureUrl(url: string): boolean {
  return /^(https|unixs):/i.test(url);
}

/** All TLS settings of a member. */
export interface MemberTls {
  /** For clients and metrics. */
  readonly client: ServerTls | undefined;
  readonly peer: ServerTls | undefined;
  /** For dialing peers at https URLs. The server name is added per connection. */
  readonly peerDial: Omit<ClientTls, "serverName">;
}

/**
 * Generates certificates for `--auto-tls` and `--peer-auto-tls`, and validates the files that listeners do not use.
 *
 * @throws {Error} with etcd's text.
 */
export async function memberTls(
  values: FlagValues,
  platform: Platform,
  log: Logger,
  host?: Pick<Host, "observer">,
): Promise<MemberTls> {
  const peerValues = await withPeerPair(values, platform, log);
  const peer = peerSideTls(peerValues, platform.clock, log);
  if (peer !== undefined) logTlsInfo("starting with peer TLS", peer, values["peer-client-cert-file"], values, log);
  const peerDial = peerDialTls(peerValues, peerValues === values, platform.clock, log);
  const dialUse = values["peer-client-cert-file"] === "" ? "peer-cert-file" : "peer-client-cert-file";
  await platform.network.checkFiles({ ...peerDial, observer: host?.observer(dialUse) });
  const client = clientSideTls(await withClientPair(values, platform, log), platform.clock, log);
  if (client !== undefined) {
    logTlsInfo("starting with client TLS", client, values["client-cert-file"], values, log);
    // Upstream's gateway presents this pair to its own server; quorate's calls the server directly. Still check that it
    // loads.
    const [certFile, keyFile] = [orUndefined(values["client-cert-file"]), orUndefined(values["client-key-file"])];
    const observer = host?.observer("client-cert-file");
    if (certFile !== undefined) await platform.network.checkFiles({ certFile, keyFile, log, observer });
  }
  return {
    client: client && { ...client, observer: host?.observer("cert-file") },
    peer: peer && { ...peer, observer: host?.observer("peer-cert-file") },
    peerDial,
  };
}

/**
 * TLS settings for contacting peers before this member knows its own URLs, and so before it can generate a certificate.
 */
export function joiningTls(values: FlagValues, clock: Clock, log: Logger): MemberTls["peerDial"] {
  const isAutoTls = values["peer-auto-tls"] && values["peer-cert-file"] === "" && values["peer-key-file"] === "";
  return peerDialTls(isAutoTls ? withoutPeerVerification(values) : values, !isAutoTls, clock, log);
}

/**
 * Disables the verification of peers' client certificates for `--peer-auto-tls`, as etcd does: self-signed certificates
 * cannot pass it, so the peers could never connect. With `--peer-client-cert-file` they can, and it stays enabled.
 */
function withoutPeerVerification(values: FlagValues): FlagValues {
  if (values["peer-client-cert-file"] !== "") return values;
  return {
    ...values,
    "peer-client-cert-auth": false,
    "peer-trusted-ca-file": "",
    "peer-crl-file": "",
    "peer-cert-allowed-cn": [],
    "peer-cert-allowed-hostname": [],
  };
}

function warnAboutIgnoredFlags(requested: FlagValues, effective: FlagValues, log: Logger): void {
  const names = Object.keys(requested) as (keyof FlagValues)[];
  const unused = names.filter((name) => String(requested[name]) !== String(effective[name])).map((name) => `--${name}`);
  if (unused.length === 0) return;
  log.warn("--peer-auto-tls accepts every host that reaches the peer port; these flags have no effect", {
    flags: unused,
  });
}

async function withPeerPair(values: FlagValues, platform: Platform, log: Logger): Promise<FlagValues> {
  if (!values["peer-auto-tls"]) return values;
  if (values["peer-cert-file"] !== "" || values["peer-key-file"] !== "") {
    log.warn("ignoring peer auto TLS since certs given");
    return values;
  }
  const pair = await generatePair(values, "peer", values["listen-peer-urls"], platform, log);
  const effective = withoutPeerVerification(values);
  warnAboutIgnoredFlags(values, effective, log);
  return { ...effective, "peer-cert-file": pair.certFile, "peer-key-file": pair.keyFile };
}

async function withClientPair(values: FlagValues, platform: Platform, log: Logger): Promise<FlagValues> {
  if (!values["auto-tls"]) return values;
  if (values["cert-file"] !== "" || values["key-file"] !== "") {
    log.warn("ignoring client auto TLS since certs given");
    return values;
  }
  const urls = [...values["listen-client-urls"], ...values["listen-client-http-urls"]];
  const pair = await generatePair(values, "client", urls, platform, log);
  return { ...values, "cert-file": pair.certFile, "key-file": pair.keyFile };
}

async function generatePair(
  values: FlagValues,
  side: "client" | "peer",
  urls: readonly string[],
  platform: Platform,
  log: Logger,
): Promise<{ certFile: string; keyFile: string }> {
  const directory = join(values["data-dir"], "fixtures", side);
  const validityYears = values["self-signed-cert-validity"];
  try {
    return await autoTlsPair({ directory, urls, validityYears }, platform, log);
  } catch (cause) {
    const text = messageOf(cause);
    throw new Error(`failed to get ${side} self-signed certs: ${text}`, { cause });
  }
}

function logTlsInfo(
  message: string,
  { certFile, keyFile, caFile = "", crlFile = "", requiresClientCertificate }: ServerTls,
  clientCertFile: string,
  values: FlagValues,
  log: Logger,
): void {
  const info = [
    `cert = ${certFile}`,
    `key = ${keyFile}`,
    `client-cert=${clientCertFile}`,
    `trusted-ca = ${caFile}`,
    `client-cert-auth = ${requiresClientCertificate}`,
    `crl-file = ${crlFile}`,
  ];
  log.info(message, { "tls-info": info.join(", "), "cipher-suites": values["cipher-suites"] });
}

/** TLS for the client listeners; undefined without `--cert-file`. @throws {Error} with etcd's text. */
function clientSideTls(values: FlagValues, clock: Clock, log: Logger): ServerTls | undefined {
  const [certFile, keyFile] = [values["cert-file"], values["key-file"]];
  if (certFile === "" && keyFile === "") return undefined;
  requirePair(certFile, keyFile);
  requireBothOrNone(values["client-cert-file"], values["client-key-file"]);
  return {
    ...tlsPolicy(values, log),
    certFile,
    keyFile,
    caFile: orUndefined(values["trusted-ca-file"]),
    requiresClientCertificate: values["client-cert-auth"] || values["trusted-ca-file"] !== "",
    crlFile: orUndefined(values["client-crl-file"]),
    allowedHostnames: values["client-cert-allowed-hostname"],
    offersHttp2: true,
    rejected: rejectionLog(log, clock, "rejected connection on client endpoint"),
  };
}

/** TLS for the peer listeners; undefined without `--peer-cert-file`. @throws {Error} with etcd's text. */
function peerSideTls(values: FlagValues, clock: Clock, log: Logger): ServerTls | undefined {
  const [certFile, keyFile] = [values["peer-cert-file"], values["peer-key-file"]];
  if (certFile === "" && keyFile === "") return undefined;
  requirePair(certFile, keyFile);
  const [names, hostnames] = [values["peer-cert-allowed-cn"], values["peer-cert-allowed-hostname"]];
  if (names.length > 0 && hostnames.length > 0) {
    const lists = `cns=${goList(names)}, hostnames=${goList(hostnames)}`;
    throw new Error(`AllowedCNs and AllowedHostnames are mutually exclusive (${lists})`);
  }
  return {
    ...tlsPolicy(values, log),
    certFile,
    keyFile,
    caFile: orUndefined(values["peer-trusted-ca-file"]),
    requiresClientCertificate: values["peer-client-cert-auth"] || values["peer-trusted-ca-file"] !== "",
    checksClientAddress: !values["peer-skip-client-san-verification"],
    crlFile: orUndefined(values["peer-crl-file"]),
    allowedNames: names,
    allowedHostnames: hostnames,
    offersHttp2: false,
    rejected: rejectionLog(log, clock, "rejected connection on peer endpoint"),
  };
}

/**
 * @param verifiesServer - false if the peers use self-signed certificates.
 * @throws {Error} with etcd's text.
 */
function peerDialTls(
  values: FlagValues,
  verifiesServer: boolean,
  clock: Clock,
  log: Logger,
): Omit<ClientTls, "serverName"> {
  const [ownCert, ownKey] = [values["peer-client-cert-file"], values["peer-client-key-file"]];
  requireBothOrNone(ownCert, ownKey);
  return {
    ...tlsPolicy(values, log),
    certFile: orUndefined(ownCert === "" ? values["peer-cert-file"] : ownCert),
    keyFile: orUndefined(ownKey === "" ? values["peer-key-file"] : ownKey),
    caFile: orUndefined(values["peer-trusted-ca-file"]),
    allowedNames: values["peer-cert-allowed-cn"],
    allowedHostnames: values["peer-cert-allowed-hostname"],
    verifiesServer,
    alpn: [],
    rejected: dialRejectionLog(log, clock),
  };
}

/** Versions and cipher suites. @throws {Error} with etcd's text. */
export function tlsPolicy(
  values: Pick<FlagValues, "cipher-suites" | "tls-min-version" | "tls-max-version">,
  log: Logger,
): TlsMaterial {
  const names = values["cipher-suites"].map((name) => {
    const openssl = cipherNames[name];
    if (brokenCiphers.test(name)) throw new Error(`TLS cipher suite ${name} is insecure and is not supported`);
    if (openssl === undefined) throw new Error(`unexpected TLS cipher suite ${JSON.stringify(name)}`);
    return openssl;
  });
  const chosen = names.filter((name) => name !== "");
  // If only TLS 1.3 suites are listed, TLS 1.2 has none.
  const isOnly13 = names.length > 0 && chosen.length === 0;
  return {
    minVersion: isOnly13 ? "TLSv1.3" : version(values["tls-min-version"]),
    maxVersion: version(values["tls-max-version"]),
    ciphers: chosen.length === 0 ? undefined : chosen.join(":"),
    log,
  };
}

function version(text: string): TlsVersion | undefined {
  if (text === "") return undefined;
  return text === "TLS1.3" ? "TLSv1.3" : "TLSv1.2";
}

/** @throws {Error} with etcd's text unless both files are set. */
export function requirePair(certFile: string, keyFile: string): void {
  if (certFile !== "" && keyFile !== "") return;
  throw new Error(`KeyFile and CertFile must both be present[key: ${keyFile}, cert: ${certFile}]`);
}

function requireBothOrNone(cert: string, key: string): void {
  if ((cert === "") === (key === "")) return;
  throw new Error(`ClientKeyFile and ClientCertFile must both be present or both absent: key: ${key}, cert: ${cert}]`);
}

function orUndefined(path: string): string | undefined {
  return path === "" ? undefined : path;
}

function goList(items: readonly string[]): string {
  return `[${items.map((item) => JSON.stringify(item)).join(" ")}]`;
}
