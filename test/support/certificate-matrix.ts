/**
 * Test cases for certificate verification: the remote side's role, its chain and the trusted certificates. Go's
 * verdicts are recorded by case ID in `src/platform/node/testdata/verdicts.txt`; `test/interop/certificates.test.ts`
 * checks them against Go.
 */
import { context, octetString, sequence, setOf } from "../../src/platform/node/der.ts";
import {
  alternativeNames,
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
    "an empty one": [keyUsage()],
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
    "one that nobody knows": [extendedUsage("unknown")],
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
      ...asClientAndServer(`the same, and it is the trusted one`, [leaf(odd), odd], [odd]).map((each) => ({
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
    ...asClientAndServer("an intermediate sent along", [own, middle], [root]),
    ...asClientAndServer("an intermediate not sent along", [own], [root]),
    ...asClientAndServer("an intermediate is the only trusted one", [own], [middle]),
    ...asClientAndServer("an intermediate is the only trusted one, and sent along", [own, middle], [middle]),
    ...asClientAndServer("an intermediate is the only trusted one, two above", [deep, lower], [middle]),
    ...asClientAndServer("an intermediate and its root are trusted", [own], [root, middle]),
    ...asClientAndServer("two intermediates in order", [deep, lower, middle], [root]),
    ...asClientAndServer("two intermediates in the other order", [deep, middle, lower], [root]),
    ...asClientAndServer(
      "two intermediates among strangers, the root too",
      [deep, unrelated, middle, root, lower, own],
      [root],
    ),
    ...asClientAndServer("one of two intermediates is missing", [deep, lower], [root]),
    ...asClientAndServer("the same intermediate twice", [own, middle, middle], [root]),
    ...asClientAndServer("another root", [own, middle], [unrelated]),
    ...asClientAndServer("a root sent along is not trusted for that", [leaf(unrelated), unrelated], [root]),
    ...asClientAndServer("signed by itself", [selfSigned], [root]),
    ...asClientAndServer("signed by itself and trusted", [selfSigned], [selfSigned]),
    ...asClientAndServer("trusted itself, its issuer not", [own], [own]),
    ...asClientAndServer(
      "trusted itself, with a wrong usage",
      ...selfTrusted(leaf(root, { extensions: [extendedUsage("codeSigning")] })),
    ),
    ...asClientAndServer("trusted itself, and expired", ...selfTrusted(leaf(root, expired))),
    ...asClientAndServer("an authority's own certificate", [root], [root]),
    ...asClientAndServer("expired", [leaf(root, expired)], [root]),
    ...asClientAndServer("not valid yet", [leaf(root, { fromDay: 10, toDay: 20 })], [root]),
    ...withMiddle("that is expired", expired),
    ...withMiddle("that is not valid yet", { fromDay: 10, toDay: 20 }),
    ...withMiddle("without basic constraints", { extensions: [signs] }),
    ...withMiddle("that is no authority", { extensions: [isNoAuthority, signs] }),
    ...withMiddle("of version 1", { version: 1 }),
    ...withMiddle("that may not sign certificates", { extensions: [isAuthority(), keyUsage("digitalSignature")] }),
    ...withMiddle("without key usage", { extensions: [isAuthority()] }),
    ...withMiddle("for servers only", { extensions: [isAuthority(), signs, extendedUsage("serverAuth")] }),
    ...withMiddle("for clients only", { extensions: [isAuthority(), signs, extendedUsage("clientAuth")] }),
    ...withMiddle("for any use", { extensions: [isAuthority(), signs, extendedUsage("any")] }),
    ...withMiddle("for code only", { extensions: [isAuthority(), signs, extendedUsage("codeSigning")] }),
    ...withMiddle("that is forged", { isForged: true }),
    ...withRoot("that is expired", expired),
    ...withRoot("without basic constraints", { extensions: [signs] }),
    ...withRoot("of version 1", { version: 1 }),
    ...withRoot("that is no authority", { extensions: [isNoAuthority] }),
    ...withRoot("that may not sign certificates", { extensions: [isAuthority(), keyUsage("digitalSignature")] }),
    ...withRoot("for servers only", { extensions: [isAuthority(), signs, extendedUsage("serverAuth")] }),
    ...withRoot("signed with SHA-1", { key: "rsa2048", hash: "sha1" }),
    ...asClientAndServer("a path length of 0, kept", [leaf(flat)], [flat]),
    ...asClientAndServer("a path length of 0, exceeded", [leaf(flatMiddle), flatMiddle], [flat]),
    ...asClientAndServer(
      "a path length of 0, exceeded above the trusted one",
      [leaf(flatMiddle), flatMiddle],
      [flatMiddle],
    ),
    ...asClientAndServer("authorities that signed each other, neither trusted", twoCrossed, [root]),
    ...asClientAndServer("a hundred and twenty issuers of one name", manyIssuers(root), [root]),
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
    "with identifiers that fit the wrong one": [identified("old"), identified("new"), [authorityKeyId("old")]],
    "with one identifier for both": [identified("same"), identified("same"), [authorityKeyId("same")]],
  } as const;
  return Object.entries(kinds).flatMap(([what, [oldExtensions, newExtensions, own]]) => {
    const older = authority("twin", { extensions: oldExtensions, keyNumber: 1 });
    const newer = authority("twin", { extensions: newExtensions, keyNumber: 2 });
    const certificate = [leaf(newer, { extensions: [names, both, ...own] })];
    return [
      ...asClientAndServer(`two authorities of one name ${what}: old, new`, certificate, [older, newer]),
      ...asClientAndServer(`two authorities of one name ${what}: new, old`, certificate, [newer, older]),
      ...asClientAndServer(`two authorities of one name ${what}: only the old one`, certificate, [older]),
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
    return hostNames.map((hostName) =>
      server(`certificate for ${what}, asked for ${hostName}`, hostName, chain, [root]),
    );
  });
  const legacy = leaf(root, { name: "a.example.com", extensions: [] });
  const many = Array.from({ length: 150 }, (_, index) => `DNS:n${index}.example.com`);
  return [
    ...crossed,
    server("a common name in place of names", "a.example.com", [legacy], [root]),
    server("a common name, and an IP asked for", "10.0.0.1", [legacy], [root]),
    server("150 names, and another", host, [leaf(root, { extensions: [alternativeNames(...many)] })], [root]),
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
    .flatMap((key) => asClientAndServer(`a key of kind ${key}`, [leaf(root, { key })], [root]));
  const issuers = kinds.flatMap((key) => {
    const issuer = authority("signer", { key });
    return asClientAndServer(`signed by a key of kind ${key}`, [leaf(issuer)], [issuer]);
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
    "for hosts alone": nameConstraints(["DNS:localhost"]),
    "for other networks": nameConstraints(["DNS:localhost", "IP:10.0.0.0/255.0.0.0"]),
    "for a network with an address in it": nameConstraints(["IP:127.5.5.5/255.0.0.0"]),
    "that excludes its name": nameConstraints([], ["DNS:localhost"]),
    "that excludes its network": nameConstraints([], ["IP:127.0.0.0/255.0.0.0"]),
    "that excludes others": nameConstraints([], ["DNS:example.com", "IP:10.0.0.0/255.0.0.0"]),
    "that excludes all": nameConstraints([], ["DNS:"]),
    "for IPv6 alone": nameConstraints(["IP:::/::"]),
    "for mailboxes of a domain": nameConstraints(["email:example.com"]),
    "for URIs of a domain": nameConstraints(["URI:example.com"]),
    "with a mask that has holes": nameConstraints(["IP:10.0.0.0/255.0.255.0"]),
  };
  const onLocal = Object.entries(limits).flatMap(([what, limit]) => {
    const issuer = authority("limited", { extensions: [isAuthority(), signs, limit] });
    return asClientAndServer(`below an authority ${what}`, [leaf(issuer)], [issuer]);
  });
  const directory = sequence(context(0, "constructed", sequence(context(4, "constructed", nameOf("a")))));
  const directoryCases = [true, false].flatMap((isCritical) => {
    const limit = extension("2.5.29.30", directory, isCritical);
    const issuer = authority("limited", { extensions: [isAuthority(), signs, limit] });
    const weight = isCritical ? "critical" : "not critical";
    return asClientAndServer(`below an authority for directory names (${weight})`, [leaf(issuer)], [issuer]);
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
    const id = `client: ${name} below an authority for [${permitted}] without [${excluded}]`;
    return { id, role: "client", host, chain, trusted: [issuer] };
  });
  return [...onLocal, ...directoryCases, ...named];
}

function extensions(root: GeneratedCertificate): CertificateCase[] {
  const odd: Readonly<Record<string, readonly Buffer[]>> = {
    "unknown, critical": [names, extension("1.2.3.4", Buffer.of(5, 0), true)],
    "unknown, not critical": [names, extension("1.2.3.4", Buffer.of(5, 0))],
    "twice the same": [names, both, both],
    "a key identifier that is critical": [names, extension("2.5.29.14", octetString(Buffer.from("a")), true)],
    "names that are none of ours, critical": [directoryNames(true)],
    "names that are none of ours": [directoryNames(false)],
    "an IP of five bytes": [extension("2.5.29.17", sequence(context(7, "primitive", Buffer.alloc(5))))],
    "a host name that is not ASCII": [extension("2.5.29.17", sequence(context(2, "primitive", Buffer.of(0xe9))))],
    "a URI with a host that cannot be": [alternativeNames("URI:https://a..b/")],
    "a URI with a port that cannot be": [alternativeNames("URI:https://a:b/")],
    "a URI with a broken escape": [alternativeNames("URI:https://a/%zz")],
    "usages that are no list": [names, extension("2.5.29.37", Buffer.of(5, 0))],
    "basic constraints that are no list": [names, extension("2.5.29.19", Buffer.of(5, 0))],
    "an authority, as some make all of theirs": [names, isAuthority()],
    "a list of revocation points": [names, extension("2.5.29.31", sequence(sequence()))],
    "a list of revocation points that is none": [names, extension("2.5.29.31", Buffer.of(5, 0))],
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
    ...asClientAndServer("a policy that nobody asks for", below(middle(), 5), [root]),
    ...asClientAndServer("a policy is wanted, and there", below(requiring, 2), [root]),
    ...asClientAndServer("a policy is wanted, and another is there", below(requiring, 3), [root]),
    ...asClientAndServer("a policy is wanted, and none is there", below(requiring), [root]),
    ...asClientAndServer("a policy under another name", below(translating, 7), [root]),
    ...asClientAndServer("a policy under its former name", below(translating, 1), [root]),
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
