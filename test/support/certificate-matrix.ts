/**
 * Test cases for certificate verification: the remote side's role, its chain and the trusted certificates. Go's
 * verdicts are recorded by case ID in `src/platform/node/testdata/verdicts.txt`; `test/interop/certificates.test.ts`
 * checks them against Go.
 */
import { bitString, context, objectIdentifier, octetString, sequence, setOf } from "../../src/platform/node/der.ts";
import {
  alternativeNames,
  asn1Null,
  authorityKeyId,
  type CertificateSpec,
  extendedUsage,
  extension,
  isAuthority,
  isNoAuthority,
  keyUsage,
  makeCertificate,
  type GeneratedCertificate,
  nameConstraints,
  nameOf,
  netscapeType,
  pureSignatures,
  subjectKeyId,
} from "./generated-certificates.ts";

export interface CertificateCase {
  readonly id: string;
  /** The role of the remote side. */
  readonly role: "client" | "server" | "peer";
  /** The host name that a server's certificate must match. */
  readonly host: string;
  /** The chain that the remote side presents, leaf first. */
  readonly chain: readonly GeneratedCertificate[];
  readonly trusted: readonly GeneratedCertificate[];
}

const host = "localhost";
const names = alternativeNames("DNS:localhost", "IP:127.0.0.1");
const both = extendedUsage("serverAuth", "clientAuth");
const signs = keyUsage("keyCertSign", "cRLSign");

export function certificateMatrix(): CertificateCase[] {
  const root = authority("root");
  return [
    ...usages(root),
    ...chains(root),
    ...sameNameAuthorities(),
    ...hosts(root),
    ...keysAndSignatures(root),
    ...constraints(),
    ...extensions(root),
    ...policies(root),
    ...peers(root),
  ];
}

/** Go accepts ML-DSA from 1.27, so these cases have verdicts of their own, in `ml-dsa-verdicts.txt`. */
export function mlDsaMatrix(): CertificateCase[] {
  const kinds = ["p256", "ml-dsa-44", "ml-dsa-65", "ml-dsa-87"] as const;
  const pairs = kinds.flatMap((signer) => {
    const issuer = authority("signer", { key: signer, keyNumber: 1 });
    return kinds.flatMap((key) => asClientAndServer(`${key} signed by ${signer}`, [leaf(issuer, { key })], [issuer]));
  });
  const [root, classic] = [authority("root", { key: "ml-dsa-65" }), authority("classic")];
  const identifier = (kind: string, ...parameters: Buffer[]): Buffer =>
    sequence(objectIdentifier(pureSignatures[kind]), ...parameters);
  const middle = (spec: CertificateSpec): GeneratedCertificate[] => {
    const issuer = authority("middle", { issuer: root, key: "ml-dsa-44", ...spec });
    return [leaf(issuer), issuer];
  };
  const withKey = (algorithm: Buffer, keyBytes: number): GeneratedCertificate[] =>
    middle({ publicKeyInfo: sequence(algorithm, bitString(Buffer.alloc(keyBytes))) });
  const chains: Record<string, readonly GeneratedCertificate[]> = {
    "an intermediate CA": middle({}),
    "a forged signature": [leaf(root, { isForged: true })],
    "a signature of another parameter set": [leaf(root, { algorithm: identifier("ml-dsa-44") })],
    "a signature with parameters": [leaf(root, { algorithm: identifier("ml-dsa-65", asn1Null) })],
    "an Ed25519 signature from an ML-DSA key": [leaf(root, { algorithm: identifier("ed25519") })],
    "an ML-DSA signature from an ECDSA key": [leaf(classic, { algorithm: identifier("ml-dsa-65") })],
    "a key with parameters": withKey(identifier("ml-dsa-44", asn1Null), 1312),
    "a short key": withKey(identifier("ml-dsa-44"), 1311),
    "a key of zeros": withKey(identifier("ml-dsa-44"), 1312),
  };
  return [...pairs, ...Object.entries(chains).flatMap(([id, chain]) => asClientAndServer(id, chain, [root, classic]))];
}

/** One case as a client certificate and one as a server certificate. */
function asClientAndServer(
  id: string,
  chain: readonly GeneratedCertificate[],
  trusted: readonly GeneratedCertificate[],
): CertificateCase[] {
  return (["client", "server"] as const).map((role) => ({ id: `${role}: ${id}`, role, host, chain, trusted }));
}

function authority(name: string, spec: CertificateSpec = {}): GeneratedCertificate {
  return makeCertificate({ name, extensions: [isAuthority(), signs], ...spec });
}

function leaf(issuer: GeneratedCertificate | undefined, spec: CertificateSpec = {}): GeneratedCertificate {
  const signedBy = issuer === undefined ? {} : { issuer };
  return makeCertificate({ keyNumber: 9, extensions: [names, both], ...signedBy, ...spec });
}

function usages(root: GeneratedCertificate): CertificateCase[] {
  const keyUsages = {
    "no key usage": [],
    "an empty key usage": [keyUsage()],
    digitalSignature: [keyUsage("digitalSignature")],
    "keyEncipherment, dataEncipherment": [keyUsage("keyEncipherment", "dataEncipherment")],
    nonRepudiation: [keyUsage("nonRepudiation")],
    keyCertSign: [keyUsage("keyCertSign")],
    keyAgreement: [keyUsage("keyAgreement")],
  };
  const extendedUsages = {
    "no extended usage": [],
    serverAuth: [extendedUsage("serverAuth")],
    clientAuth: [extendedUsage("clientAuth")],
    "serverAuth, clientAuth": [both],
    anyExtendedKeyUsage: [extendedUsage("any")],
    codeSigning: [extendedUsage("codeSigning")],
    "codeSigning, anyExtendedKeyUsage": [extendedUsage("codeSigning", "any")],
    "an unknown extended usage": [extendedUsage("unknown")],
  };
  const crossed = Object.entries(keyUsages).flatMap(([usage, first]) =>
    Object.entries(extendedUsages).flatMap(([extended, second]) =>
      asClientAndServer(`${usage}; ${extended}`, [leaf(root, { extensions: [names, ...first, ...second] })], [root]),
    ),
  );
  const netscape = { "nsCertType server": 0x40, "nsCertType client": 0x80, "nsCertType sslCA": 0x04 };
  const old = Object.entries(netscape).flatMap(([what, byte]) =>
    asClientAndServer(what, [leaf(root, { extensions: [names, netscapeType(byte)] })], [root]),
  );
  const bare = asClientAndServer("no extensions at all", [leaf(root, { extensions: [] })], [root]);
  return [...crossed, ...old, ...bare];
}

function chains(root: GeneratedCertificate): CertificateCase[] {
  const below = (
    name: string,
    issuer: GeneratedCertificate,
    keyNumber: number,
    spec: CertificateSpec = {},
  ): GeneratedCertificate => authority(name, { issuer, keyNumber, ...spec });
  const middle = below("middle", root, 1);
  const lower = below("lower", middle, 2);
  const own = leaf(middle);
  const deep = leaf(lower);
  const unrelated = authority("stranger", { keyNumber: 3 });
  const withMiddle = (what: string, spec: CertificateSpec): CertificateCase[] => {
    const odd = below("odd", root, 4, spec);
    return [
      ...asClientAndServer(`an intermediate ${what}`, [leaf(odd), odd], [root]),
      ...asClientAndServer(`a trusted intermediate`, [leaf(odd), odd], [odd]).map((each) => ({
        ...each,
        id: `${each.id}: ${what}`,
      })),
    ];
  };
  const withRoot = (what: string, spec: CertificateSpec): CertificateCase[] => {
    const odd = authority("odd root", { keyNumber: 4, ...spec });
    return asClientAndServer(`a root ${what}`, [leaf(odd)], [odd]);
  };
  const selfSigned = leaf(undefined);
  const expired = { fromDay: -20, toDay: -10 };
  const flat = authority("flat root", { keyNumber: 5, extensions: [isAuthority(0), signs] });
  const flatMiddle = below("flat middle", flat, 6);
  const twoCrossed = crossSigned();
  return [
    ...asClientAndServer("an intermediate is presented", [own, middle], [root]),
    ...asClientAndServer("an intermediate is not presented", [own], [root]),
    ...asClientAndServer("an intermediate is the only trust anchor", [own], [middle]),
    ...asClientAndServer("an intermediate is the only trust anchor, and is presented", [own, middle], [middle]),
    ...asClientAndServer(
      "an intermediate is the only trust anchor, two levels above the leaf",
      [deep, lower],
      [middle],
    ),
    ...asClientAndServer("an intermediate and its root are trusted", [own], [root, middle]),
    ...asClientAndServer("two intermediates in order", [deep, lower, middle], [root]),
    ...asClientAndServer("two intermediates in reverse order", [deep, middle, lower], [root]),
    ...asClientAndServer(
      "two intermediates and the root among unrelated certificates",
      [deep, unrelated, middle, root, lower, own],
      [root],
    ),
    ...asClientAndServer("one of two intermediates is missing", [deep, lower], [root]),
    ...asClientAndServer("the same intermediate twice", [own, middle, middle], [root]),
    ...asClientAndServer("another root", [own, middle], [unrelated]),
    ...asClientAndServer("a presented root is not trusted", [leaf(unrelated), unrelated], [root]),
    ...asClientAndServer("self-signed", [selfSigned], [root]),
    ...asClientAndServer("self-signed and trusted", [selfSigned], [selfSigned]),
    ...asClientAndServer("a trusted leaf with an untrusted issuer", [own], [own]),
    ...asClientAndServer(
      "a trusted leaf with a wrong usage",
      ...selfTrusted(leaf(root, { extensions: [extendedUsage("codeSigning")] })),
    ),
    ...asClientAndServer("a trusted leaf that is expired", ...selfTrusted(leaf(root, expired))),
    ...asClientAndServer("an authority's own certificate", [root], [root]),
    ...asClientAndServer("expired", [leaf(root, expired)], [root]),
    ...asClientAndServer("not valid yet", [leaf(root, { fromDay: 10, toDay: 20 })], [root]),
    ...withMiddle("that is expired", expired),
    ...withMiddle("that is not valid yet", { fromDay: 10, toDay: 20 }),
    ...withMiddle("without basic constraints", { extensions: [signs] }),
    ...withMiddle("that is not a CA", { extensions: [isNoAuthority, signs] }),
    ...withMiddle("of version 1", { version: 1 }),
    ...withMiddle("that may not sign certificates", { extensions: [isAuthority(), keyUsage("digitalSignature")] }),
    ...withMiddle("without key usage", { extensions: [isAuthority()] }),
    ...withMiddle("for servers only", { extensions: [isAuthority(), signs, extendedUsage("serverAuth")] }),
    ...withMiddle("for clients only", { extensions: [isAuthority(), signs, extendedUsage("clientAuth")] }),
    ...withMiddle("for any use", { extensions: [isAuthority(), signs, extendedUsage("any")] }),
    ...withMiddle("for code signing only", { extensions: [isAuthority(), signs, extendedUsage("codeSigning")] }),
    ...withMiddle("that is forged", { isForged: true }),
    ...withRoot("that is expired", expired),
    ...withRoot("without basic constraints", { extensions: [signs] }),
    ...withRoot("of version 1", { version: 1 }),
    ...withRoot("that is not a CA", { extensions: [isNoAuthority] }),
    ...withRoot("that may not sign certificates", { extensions: [isAuthority(), keyUsage("digitalSignature")] }),
    ...withRoot("for servers only", { extensions: [isAuthority(), signs, extendedUsage("serverAuth")] }),
    ...withRoot("signed with SHA-1", { key: "rsa2048", hash: "sha1" }),
    ...asClientAndServer("a path length of 0, respected", [leaf(flat)], [flat]),
    ...asClientAndServer("a path length of 0, exceeded", [leaf(flatMiddle), flatMiddle], [flat]),
    ...asClientAndServer(
      "a path length of 0, exceeded above the trust anchor",
      [leaf(flatMiddle), flatMiddle],
      [flatMiddle],
    ),
    ...asClientAndServer("authorities that signed each other, neither trusted", twoCrossed, [root]),
    ...asClientAndServer("120 issuers with the same name", manyIssuers(root), [root]),
  ];
}

function selfTrusted(certificate: GeneratedCertificate): [GeneratedCertificate[], GeneratedCertificate[]] {
  return [[certificate], [certificate]];
}

function crossSigned(): GeneratedCertificate[] {
  const [one, other] = [authority("one", { keyNumber: 1 }), authority("other", { keyNumber: 2 })];
  const oneByOther = authority("one", { keyNumber: 1, issuer: other });
  return [leaf(one), oneByOther, authority("other", { keyNumber: 2, issuer: one })];
}

/** Many intermediates with the same name; the last one signed the leaf. */
function manyIssuers(root: GeneratedCertificate): GeneratedCertificate[] {
  const issuers = Array.from({ length: 120 }, (_, keyNumber) =>
    authority("many", { keyNumber: 100 + keyNumber, issuer: root }),
  );
  return [leaf(issuers[119]), ...issuers];
}

/** Two authorities with the same name and different keys, as during a key rotation. */
function sameNameAuthorities(): CertificateCase[] {
  const identified = (id: string): Buffer[] => [isAuthority(), signs, subjectKeyId(id)];
  const kinds = {
    "without key identifiers": [[isAuthority(), signs], [isAuthority(), signs], []],
    "with key identifiers": [identified("old"), identified("new"), [authorityKeyId("new")]],
    "with identifiers that the certificate lacks": [identified("old"), identified("new"), []],
    "with identifiers that match the wrong CA": [identified("old"), identified("new"), [authorityKeyId("old")]],
    "with one identifier for both": [identified("same"), identified("same"), [authorityKeyId("same")]],
  } as const;
  return Object.entries(kinds).flatMap(([what, [oldExtensions, newExtensions, own]]) => {
    const older = authority("twin", { extensions: oldExtensions, keyNumber: 1 });
    const newer = authority("twin", { extensions: newExtensions, keyNumber: 2 });
    const certificate = [leaf(newer, { extensions: [names, both, ...own] })];
    return [
      ...asClientAndServer(`two CAs with the same name ${what}: old, new`, certificate, [older, newer]),
      ...asClientAndServer(`two CAs with the same name ${what}: new, old`, certificate, [newer, older]),
      ...asClientAndServer(`two CAs with the same name ${what}: only the old one`, certificate, [older]),
    ];
  });
}

function hosts(root: GeneratedCertificate): CertificateCase[] {
  const certificates: Readonly<Record<string, readonly string[]>> = {
    "*.example.com": ["DNS:*.example.com"],
    "a.example.com and its IP": ["DNS:a.example.com", "IP:10.0.0.1"],
    "A.Example.Com": ["DNS:A.Example.Com"],
    "a_b.example": ["DNS:a_b.example"],
    "a.example.com.": ["DNS:a.example.com."],
    "*": ["DNS:*"],
    "a*.example.com": ["DNS:a*.example.com"],
    "a.*.com": ["DNS:a.*.com"],
    "*.*.com": ["DNS:*.*.com"],
    "10.0.0.1 as a DNS name": ["DNS:10.0.0.1"],
    "::ffff:10.0.0.1": ["IP:::ffff:10.0.0.1"],
    "2001:db8::1": ["IP:2001:db8::1"],
    "a mailbox and a URI": ["email:a@example.com", "URI:https://a.example.com/"],
  };
  const hostNames = [
    "a.example.com",
    "a.example.com.",
    "A.EXAMPLE.COM",
    "b.a.example.com",
    "example.com",
    "a_b.example",
    "10.0.0.1",
    "::ffff:10.0.0.1",
    "[2001:db8::1]",
    "2001:DB8:0::0001",
    "*.example.com",
  ];
  const crossed = Object.entries(certificates).flatMap(([what, list]) => {
    const chain = [leaf(root, { extensions: [alternativeNames(...list)] })];
    return hostNames.map((hostName) => server(`certificate for ${what}, host ${hostName}`, hostName, chain, [root]));
  });
  const legacy = leaf(root, { name: "a.example.com", extensions: [] });
  const many = Array.from({ length: 150 }, (_, index) => `DNS:n${index}.example.com`);
  return [
    ...crossed,
    server("a common name instead of SANs", "a.example.com", [legacy], [root]),
    server("a common name, and the host is an IP address", "10.0.0.1", [legacy], [root]),
    server("150 SANs, none of which matches", host, [leaf(root, { extensions: [alternativeNames(...many)] })], [root]),
  ];
}

function server(
  id: string,
  hostName: string,
  chain: readonly GeneratedCertificate[],
  trusted: readonly GeneratedCertificate[],
): CertificateCase {
  return { id: `server: ${id}`, role: "server", host: hostName, chain, trusted };
}

function keysAndSignatures(root: GeneratedCertificate): CertificateCase[] {
  const kinds = ["rsa512", "rsa1024", "rsa2048", "p224", "p256", "p384", "p521", "ed25519", "ed448"] as const;
  const own = kinds
    // These keys are too short to sign a handshake, or Go does not support them.
    .filter((key) => !["rsa512", "p224", "ed448"].includes(key))
    .flatMap((key) => asClientAndServer(`a key of type ${key}`, [leaf(root, { key })], [root]));
  const issuers = kinds.flatMap((key) => {
    const issuer = authority("signer", { key });
    return asClientAndServer(`signed by a key of type ${key}`, [leaf(issuer)], [issuer]);
  });
  const rsa = authority("rsa", { key: "rsa2048" });
  const hashes = (["sha1", "sha256", "sha384", "sha512"] as const).flatMap((hash) => [
    ...asClientAndServer(`signed with RSA and ${hash}`, [leaf(rsa, { hash })], [rsa]),
    ...asClientAndServer(`signed with ECDSA and ${hash}`, [leaf(root, { hash })], [root]),
  ]);
  return [
    ...own,
    ...issuers,
    ...hashes,
    ...asClientAndServer("signed with RSASSA-PSS", [leaf(rsa, { isPss: true })], [rsa]),
    ...asClientAndServer("forged", [leaf(root, { isForged: true })], [root]),
  ];
}

function constraints(): CertificateCase[] {
  const local = ["DNS:localhost", "IP:127.0.0.0/255.0.0.0"];
  const limits: Readonly<Record<string, Buffer>> = {
    "for its names": nameConstraints(local),
    "for other names": nameConstraints(["DNS:example.com"]),
    "for DNS names only": nameConstraints(["DNS:localhost"]),
    "for other networks": nameConstraints(["DNS:localhost", "IP:10.0.0.0/255.0.0.0"]),
    "for a network with host bits set": nameConstraints(["IP:127.5.5.5/255.0.0.0"]),
    "that excludes its name": nameConstraints([], ["DNS:localhost"]),
    "that excludes its network": nameConstraints([], ["IP:127.0.0.0/255.0.0.0"]),
    "that excludes others": nameConstraints([], ["DNS:example.com", "IP:10.0.0.0/255.0.0.0"]),
    "that excludes all": nameConstraints([], ["DNS:"]),
    "for IPv6 only": nameConstraints(["IP:::/::"]),
    "for mailboxes of a domain": nameConstraints(["email:example.com"]),
    "for URIs of a domain": nameConstraints(["URI:example.com"]),
    "with a non-contiguous mask": nameConstraints(["IP:10.0.0.0/255.0.255.0"]),
  };
  const onLocal = Object.entries(limits).flatMap(([what, limit]) => {
    const issuer = authority("limited", { extensions: [isAuthority(), signs, limit] });
    return asClientAndServer(`issued by a CA ${what}`, [leaf(issuer)], [issuer]);
  });
  const directory = sequence(context(0, "constructed", sequence(context(4, "constructed", nameOf("a")))));
  const directoryCases = [true, false].flatMap((isCritical) => {
    const limit = extension("2.5.29.30", directory, isCritical);
    const issuer = authority("limited", { extensions: [isAuthority(), signs, limit] });
    const weight = isCritical ? "critical" : "not critical";
    return asClientAndServer(`issued by a CA for directory names (${weight})`, [leaf(issuer)], [issuer]);
  });
  const pairs: readonly (readonly [string, string, string])[] = [
    ["DNS:a.example.com", "DNS:example.com", ""],
    ["DNS:example.com", "DNS:.example.com", ""],
    ["DNS:a.example.com", "DNS:.example.com", ""],
    ["DNS:aexample.com", "DNS:example.com", ""],
    ["DNS:A.EXAMPLE.com", "DNS:example.COM", ""],
    ["DNS:*.example.com", "", "DNS:secret.example.com"],
    ["DNS:*.example.com", "DNS:example.com", ""],
    ["DNS:a.example.com", "", "DNS:b.example.com"],
    ["email:a@example.com", "email:example.com", ""],
    ["email:a@sub.example.com", "email:.example.com", ""],
    ["email:a@example.com", "email:a@example.com", ""],
    ["email:b@example.com", "email:a@example.com", ""],
    ["email:a@EXAMPLE.com", "", "email:a@example.com"],
    ["email:nonsense", "email:example.com", ""],
    ["URI:https://a.example.com:8/x", "URI:.example.com", ""],
    ["URI:https://a.example.com/", "", "URI:a.example.com"],
    ["URI:https://10.0.0.1/", "URI:example.com", ""],
    ["URI:urn:a", "URI:example.com", ""],
    ["URI:spiffe://cluster.local/ns/a", "URI:cluster.local", ""],
    ["IP:::ffff:10.0.0.1", "IP:10.0.0.0/255.0.0.0", ""],
    ["IP:2001:db8::1", "IP:2001:db8::/ffff:ffff::", ""],
  ];
  const named = pairs.map(([name, permitted, excluded], index): CertificateCase => {
    const [permittedNames, excludedNames] = [permitted, excluded].map((text) => (text === "" ? [] : [text]));
    const issuer = authority(`limited ${index}`, {
      extensions: [isAuthority(), signs, nameConstraints(permittedNames, excludedNames)],
    });
    const chain = [leaf(issuer, { extensions: [alternativeNames(name)] })];
    const id = `client: ${name} issued by a CA for [${permitted}] without [${excluded}]`;
    return { id, role: "client", host, chain, trusted: [issuer] };
  });
  return [...onLocal, ...directoryCases, ...named];
}

function extensions(root: GeneratedCertificate): CertificateCase[] {
  const odd: Readonly<Record<string, readonly Buffer[]>> = {
    "unknown, critical": [names, extension("1.2.3.4", Buffer.of(5, 0), true)],
    "unknown, not critical": [names, extension("1.2.3.4", Buffer.of(5, 0))],
    "a duplicate": [names, both, both],
    "a key identifier that is critical": [names, extension("2.5.29.14", octetString(Buffer.from("a")), true)],
    "only unsupported SAN types, critical": [directoryNames(true)],
    "only unsupported SAN types": [directoryNames(false)],
    "an IP of five bytes": [extension("2.5.29.17", sequence(context(7, "primitive", Buffer.alloc(5))))],
    "a host name that is not ASCII": [extension("2.5.29.17", sequence(context(2, "primitive", Buffer.of(0xe9))))],
    "a URI with an invalid host": [alternativeNames("URI:https://a..b/")],
    "a URI with an invalid port": [alternativeNames("URI:https://a:b/")],
    "a URI with an invalid escape": [alternativeNames("URI:https://a/%zz")],
    "malformed extended key usages": [names, extension("2.5.29.37", Buffer.of(5, 0))],
    "malformed basic constraints": [names, extension("2.5.29.19", Buffer.of(5, 0))],
    "a leaf that is marked as a CA": [names, isAuthority()],
    "CRL distribution points": [names, extension("2.5.29.31", sequence(sequence()))],
    "malformed CRL distribution points": [names, extension("2.5.29.31", Buffer.of(5, 0))],
  };
  return [
    ...Object.entries(odd).flatMap(([what, list]) =>
      asClientAndServer(`extensions: ${what}`, [leaf(root, { extensions: list })], [root]),
    ),
    ...asClientAndServer("an empty subject", [leaf(root, { name: null })], [root]),
  ];
}

function directoryNames(isCritical: boolean): Buffer {
  return extension("2.5.29.17", sequence(context(4, "constructed", sequence(setOf()))), isCritical);
}

function policies(root: GeneratedCertificate): CertificateCase[] {
  const policy = (...ids: readonly number[]): Buffer =>
    extension("2.5.29.32", sequence(...ids.map((id) => sequence(Buffer.of(6, 2, 0x2a, id)))));
  const requiresPolicy = extension("2.5.29.36", sequence(context(0, "primitive", Buffer.of(0))));
  const middle = (...more: readonly Buffer[]): GeneratedCertificate =>
    authority("middle", { issuer: root, keyNumber: 1, extensions: [isAuthority(), signs, ...more] });
  const requiring = middle(requiresPolicy, policy(1, 2));
  const mapping = extension("2.5.29.33", sequence(sequence(Buffer.of(6, 2, 0x2a, 1), Buffer.of(6, 2, 0x2a, 7))));
  const translating = middle(requiresPolicy, policy(1), mapping);
  const below = (issuer: GeneratedCertificate, ...ids: readonly number[]): GeneratedCertificate[] => [
    leaf(issuer, { extensions: [names, both, ...(ids.length === 0 ? [] : [policy(...ids)])] }),
    issuer,
  ];
  return [
    ...asClientAndServer("a policy that is not required", below(middle(), 5), [root]),
    ...asClientAndServer("a required policy is present", below(requiring, 2), [root]),
    ...asClientAndServer("a policy is required, and another is present", below(requiring, 3), [root]),
    ...asClientAndServer("a policy is required, and none is present", below(requiring), [root]),
    ...asClientAndServer("a mapped policy", below(translating, 7), [root]),
    ...asClientAndServer("a mapped policy under its original identifier", below(translating, 1), [root]),
  ];
}

/** Peer certificates, which must match the connection's source address, 127.0.0.1. */
function peers(root: GeneratedCertificate): CertificateCase[] {
  const certificates: Readonly<Record<string, readonly string[]>> = {
    "its address": ["IP:127.0.0.1"],
    "its address as IPv6": ["IP:::ffff:127.0.0.1"],
    "another address": ["IP:127.0.0.2"],
    "another address and its name": ["IP:127.0.0.2", "DNS:localhost"],
    "its name": ["DNS:localhost"],
    "its address as a DNS name": ["DNS:127.0.0.1"],
    "a mailbox": ["email:a@example.com"],
  };
  return Object.entries(certificates).map(([what, list]) => {
    const chain = [leaf(root, { extensions: [both, alternativeNames(...list)] })];
    return { id: `peer: a certificate for ${what}`, role: "peer", host, chain, trusted: [root] };
  });
}
