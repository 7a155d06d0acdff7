/** How to renew a certificate or repair its files. No command leaves a certificate without its key. */
import { printableText } from "../../../base/printable-text.ts";
import type { ConfiguredCertificate } from "../../../wire/gen/quoratepb/host.ts";
import { kubectlMachine } from "../chart-pods.ts";
import { addressOf, type Observation, type ObservedMember, peerAddressOf } from "../observation.ts";
import { controlsOf, restartStaticPod, supervisorOf } from "../supervisor.ts";
import { shellQuote } from "../../../base/shell-quote.ts";
import type { Step } from "../types.ts";
import { change, hostOf, inspect, logStep, thisMachine } from "./remedies.ts";

interface Use {
  readonly use: string;
  readonly path: string | undefined;
}

/** File names in kubeadm's certificate directory, and the names by which it renews them. */
const kubeadmNames: Readonly<Record<string, string>> = {
  "etcd/server.crt": "etcd-server",
  "etcd/peer.crt": "etcd-peer",
  "etcd/healthcheck-client.crt": "etcd-healthcheck-client",
  "apiserver-etcd-client.crt": "apiserver-etcd-client",
};
const kubeadmDirectory = "/etc/kubernetes/pki";
const noRestart = "New connections use it without a restart.";
/** `sed` scripts that print PEM blocks. */
const certificateBlocks = "'/BEGIN CERTIFICATE/,/END CERTIFICATE/p'";
const keyBlocks = "'/BEGIN .*PRIVATE KEY/,/END .*PRIVATE KEY/p'";

export function renewalSteps(member: ObservedMember, expiring: readonly Use[], observation: Observation): Step[] {
  const host = hostOf(member);
  const supervisor = supervisorOf(member, observation);
  const leaves = expiring
    .filter(({ use }) => !isAuthority(use))
    .filter(({ path }, at, all) => path === undefined || all.findIndex((other) => other.path === path) === at);
  const rotation = expiring.some(({ use }) => isAuthority(use)) ? [rotationStep()] : [];
  if (leaves.length === 0) return rotation;
  if (supervisor.kind === "chart") {
    const action = "Renew the certificate in its Secret; see docs/reference/helm-chart.md#certificates.";
    return [change("low", kubectlMachine, action, noRestart), ...rotation];
  }
  if (supervisor.kind === "distribution") {
    const action = `Restart ${supervisor.unit}, which renews certificates that are about to expire.`;
    const consequence = "The node's API server and etcd member are unavailable meanwhile.";
    return [change("disruptive", host, action, consequence, controlsOf(supervisor).restart), ...rotation];
  }
  const steps = leaves.flatMap(({ use, path }): Step[] => {
    const file = member.host?.certificates.find((one) => `--${one.use}` === use);
    if (file !== undefined && file.error !== "") {
      return [change("low", host, `Repair the files of ${use} first: see certificate-files.`, noRestart)];
    }
    const assumed = `${kubeadmDirectory}/etcd/${use.startsWith("--peer-") ? "peer" : "server"}.crt`;
    const isKubeadm = supervisor.kind === "kubeadm" || path?.startsWith(`${kubeadmDirectory}/`) === true;
    const command = isKubeadm ? kubeadmRenewal(path ?? assumed, file?.keyPath) : undefined;
    if (command !== undefined) {
      return [
        change("low", host, `Renew ${use} with kubeadm.`, `Replaces the file and its key. ${noRestart}`, command),
      ];
    }
    if (file !== undefined) return opensslSteps(host, file);
    return [change("low", host, `Have your CA renew ${use}. Replace the file and its key together.`, noRestart)];
  });
  return [...steps.sort((a, b) => Number(b.risk === "none") - Number(a.risk === "none")), ...rotation];
}

/** The key stays the same, so only one file changes. */
function opensslSteps(host: string, { use, path, keyPath, caPath, caKeyPath }: ConfiguredCertificate): Step[] {
  const [cert, renewed, key] = [path, `${path}.new`, keyPath].map(shellQuote);
  const install = (certificates: string): string => replaceCertificates(path, `${path}.old`, certificates);
  const consequence = `Keeps the key, and the previous file as ${printableText(path)}.old. ${noRestart}`;
  const request = `openssl x509 -x509toreq -copy_extensions copy -in ${cert} -signkey ${key}`;
  if (caKeyPath !== "") {
    const authority = `-CA ${shellQuote(caPath)} -CAkey ${shellQuote(caKeyPath)} -set_serial "0x$(openssl rand -hex 16)"`;
    // OpenSSL 3.0 signs a certificate directly only if it is self-signed.
    const sign = `${request} | openssl x509 -req -copy_extensions copy ${authority} -days 365 -out ${renewed}`;
    return [
      change("low", host, `Sign --${use} again for a year.`, consequence, `${sign} && ${install(`cat ${renewed}`)}`),
    ];
  }
  // OpenSSL reads the first certificate of a file, which in a hand-assembled chain may be an issuer.
  const isLeafFirst = matchesKey(path, keyPath);
  // Removes a byte order mark, and adds a missing last line break.
  const signed = `openssl crl2pkcs7 -nocrl -certfile ${renewed} | openssl pkcs7 -print_certs | sed -n ${certificateBlocks}`;
  const hasChain = `test "$(grep -c 'BEGIN CERTIFICATE' ${renewed})" -gt 1`;
  const issuers = `sed '1,/END CERTIFICATE/d' ${cert} | sed -n ${certificateBlocks}`;
  const parses = `openssl crl2pkcs7 -nocrl -certfile ${renewed} >/dev/null`;
  return [
    inspect(
      host,
      `Print a signing request for --${use} (OpenSSL 3), and have your CA sign it. In a chain, the member's certificate must be first.`,
      `${isLeafFirst} && ${request}`,
    ),
    change(
      "low",
      host,
      `Save the result as ${printableText(path)}.new. This installs it only if it matches the key.`,
      `${consequence} The intermediate certificates stay, unless the new file has its own.`,
      [
        isLeafFirst,
        matchesKey(`${path}.new`, keyPath),
        parses,
        install(`${signed} && { ${hasChain} || ${issuers}; }`),
      ].join(" && "),
    ),
  ];
}

function matchesKey(path: string, keyPath: string): string {
  return `test "$(openssl x509 -in ${shellQuote(path)} -noout -pubkey)" = "$(openssl pkey -in ${shellQuote(keyPath)} -pubout)"`;
}

/**
 * The file may hold a private key too, so it keeps its keys, owner and mode, and no temporary file is used.
 *
 * @param certificates - a command that prints the new ones.
 */
function replaceCertificates(path: string, copyPath: string, certificates: string): string {
  const [cert, copy] = [path, copyPath].map(shellQuote);
  const content = `pem=$(sed -n ${keyBlocks} ${cert} && echo && ${certificates})`;
  return `(${content} && cp -p ${cert} ${copy} && printf '%s\\n' "$pem" >${cert})`;
}

export function ownRenewalSteps(expiring: readonly Use[]): Step[] {
  return expiring.map(({ use, path = "" }) => {
    if (isAuthority(use)) return rotationStep();
    const command = path.startsWith(`${kubeadmDirectory}/`) ? kubeadmRenewal(path) : undefined;
    const action = `Renew ${printableText(path)}, and replace the file and its key together.`;
    return change("low", thisMachine, action, "Programs that read it only at startup need a restart.", command);
  });
}

/** For kubeadm's files on this machine. */
export function nodeRenewalSteps(expiring: readonly Use[]): Step[] {
  return expiring.flatMap(({ path = "" }) => {
    const command = kubeadmRenewal(path);
    if (path.endsWith("/apiserver-etcd-client.crt")) return apiServerSteps(thisMachine, command);
    return [change("low", thisMachine, `Renew ${printableText(path)}.`, "Replaces the file and its key.", command)];
  });
}

function apiServerSteps(host: string, renewal: string | undefined): Step[] {
  const outage = "This API server is unavailable until the kubelet has started it again. Do one node at a time.";
  return [
    change("low", host, "Renew the API server's certificate.", "Replaces the file and its key.", renewal),
    change("disruptive", host, "Restart the API server.", outage, restartStaticPod("kube-apiserver")),
  ];
}

/** @param host - the addresses from which the certificate was presented. */
export function clientRenewalSteps(subject: string, host: string, observation: Observation): Step[] {
  const supervisor = supervisorOf(observation.members[0], observation);
  if (/(^|,)CN=kube-apiserver-etcd-client(,|$)/.test(subject)) {
    // kubeadm's name for this certificate; the API server is then a static pod, however etcd runs.
    const directory = observation.members
      .flatMap((member) => member.host?.certificates ?? [])
      .map(({ path }) => /^(.*\/pki)\/etcd\/server\.crt$/.exec(path)?.[1])
      .find((found) => found !== undefined);
    return apiServerSteps(host, kubeadmRenewal(`${directory ?? kubeadmDirectory}/apiserver-etcd-client.crt`));
  }
  const restart = supervisor.kind === "distribution" && /CN=etcd-client(,|$)/.test(subject);
  const action = "Renew this certificate and its key, and restart the program that uses them.";
  const command = restart ? controlsOf(supervisor).restart : undefined;
  return [change("disruptive", host, action, "It is reported until its open connections close.", command)];
}

export function repairSteps(
  member: ObservedMember,
  broken: readonly ConfiguredCertificate[],
  observation: Observation,
): Step[] {
  const host = hostOf(member);
  const files = broken.filter(({ path }, at) => broken.findIndex((other) => other.path === path) === at);
  const steps = files.map(({ use, path, keyPath, keyMatchesLoaded, rejection }) => {
    const kind = use.endsWith("crl-file") ? "revocation list" : "CA bundle";
    if (keyPath === "") return change("low", host, `Restore the ${kind} ${printableText(path)}.`, noRestart);
    const listener = { "cert-file": addressOf(member.endpoint), "peer-cert-file": peerAddressOf(member) }[use];
    if (!keyMatchesLoaded || listener === undefined) {
      const wanted =
        rejection === ""
          ? "a certificate and the key that belongs to it"
          : `a certificate that ${use === "cert-file" ? "clients" : "peers"} accept`;
      // kubeadm copies the names and key usages from the present certificate.
      const renews = supervisorOf(member, observation).kind === "kubeadm" && !/ names |key usage/.test(rejection);
      const command = renews ? kubeadmRenewal(path, keyPath) : undefined;
      return change("low", host, printableText(`Put ${wanted} into ${path} and ${keyPath}.`), noRestart, command);
    }
    const [cert, served] = [path, `${path}.served`].map(shellQuote);
    const address = shellQuote(`${listener.host}:${listener.port}`);
    const fetch = `openssl s_client -connect ${address} -showcerts </dev/null 2>/dev/null | sed -n '/^-----BEGIN CERT/,/^-----END CERT/p' >${served}`;
    const install = replaceCertificates(path, `${path}.rejected`, `cat ${served}`);
    return change(
      "low",
      host,
      printableText(
        `Copy the new certificate's key to ${keyPath}, or else put back the certificate that the member serves.`,
      ),
      printableText(`The member can restart again. The present file is kept as ${path}.rejected.`),
      `${fetch} && ${matchesKey(`${path}.served`, keyPath)} && touch ${cert} && ${install}`,
    );
  });
  return steps.length > 0 ? steps : [logStep(member, observation)];
}

/** @param keyPath - if known. kubeadm writes a new key into the `.key` file, which the member must then be reading. */
function kubeadmRenewal(path: string, keyPath?: string): string | undefined {
  if (keyPath !== undefined && keyPath !== path.replace(/\.crt$/, ".key")) return undefined;
  const [, directory, file] = /^(.*\/pki)\/(.+?\.crt)$/.exec(path) ?? [];
  if (file === undefined || !Object.hasOwn(kubeadmNames, file)) return undefined;
  const option = directory === kubeadmDirectory ? "" : ` --cert-dir ${shellQuote(directory)}`;
  return `kubeadm certs renew ${kubeadmNames[file]}${option}`;
}

function isAuthority(use: string): boolean {
  return use.endsWith("ca-file") || use === "--cacert";
}

export function rotationStep(): Step {
  return change(
    "disruptive",
    "every member and client",
    "Rotate the CA: add a new one to every CA file, then renew every certificate, then remove the old CA.",
    "API servers and upstream members read CA files only at startup, so restart them before the renewals.",
  );
}
