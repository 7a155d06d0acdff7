/**
 * Parses certificate extensions (RFC 5280, section 4.2) as Go does. Extensions that quorate does not use are parsed
 * too, because Go rejects a certificate in which one is malformed.
 */
import { messageOf } from "../base/errors.ts";
import { quote } from "../base/quote.ts";
import { Url } from "../base/url.ts";
import { CertificateError } from "./certificate-error.ts";
import { contextTag, DerReader, tag } from "./der.ts";
import { type NameConstraints, parseNameConstraints } from "./name-constraints.ts";
import { isAscii, isDomain } from "./names.ts";

export interface Extension {
  readonly id: string;
  readonly isCritical: boolean;
  readonly value: Uint8Array;
}

export interface AlternativeNames {
  readonly hosts: readonly string[];
  /** Four or sixteen bytes each. */
  readonly ips: readonly Uint8Array[];
  readonly mailboxes: readonly string[];
  readonly uris: readonly Url[];
}

export interface PolicyMapping {
  readonly issuer: string;
  readonly subject: string;
}

/** The parsed extensions. A field is undefined or empty if its extension is absent. */
export interface Extensions {
  /** A critical extension is not recognized. */
  hasUnhandledCritical: boolean;
  /** Bit 0 is digitalSignature. 0 also means that the extension is absent. */
  keyUsage: number;
  /** Object identifiers. */
  extendedUsages: readonly string[];
  basicConstraints: { readonly isAuthority: boolean; readonly pathLengthMax: number | undefined } | undefined;
  subjectKeyId: Uint8Array | undefined;
  authorityKeyId: Uint8Array | undefined;
  alternativeNames: AlternativeNames | undefined;
  /** The raw extension value, for comparing certificates. */
  alternativeNamesValue: Uint8Array | undefined;
  nameConstraints: NameConstraints | undefined;
  /** Policy OIDs as hex-encoded DER content, because their arcs may be too large for `objectIdentifier`. */
  policies: readonly string[];
  policyMappings: readonly PolicyMapping[];
  requireExplicitPolicy: number | undefined;
  inhibitPolicyMapping: number | undefined;
  inhibitAnyPolicy: number | undefined;
}

const keyUsageBits = 9;

/** Parses one extension's value into `fields`. @returns false if the extension counts as unhandled. */
type Handler = (extension: Extension, fields: Extensions) => boolean | void;

const handlers: Readonly<Record<string, Handler>> = {
  "2.5.29.14": subjectKeyIdentifier,
  "2.5.29.15": keyUsage,
  "2.5.29.17": subjectAlternativeNames,
  "2.5.29.19": basicConstraints,
  "2.5.29.30"(extension, fields) {
    fields.nameConstraints = parseNameConstraints(extension.value);
    return !fields.nameConstraints.hasOtherKinds;
  },
  "2.5.29.31": distributionPoints,
  "2.5.29.32": policies,
  "2.5.29.33": policyMappings,
  "2.5.29.35": authorityKeyIdentifier,
  "2.5.29.36": policyConstraints,
  "2.5.29.37": extendedKeyUsage,
  "2.5.29.54"({ value }, fields) {
    fields.inhibitAnyPolicy = skipCerts(new DerReader(value, "x509: invalid inhibit any policy extension").int64());
  },
  "1.3.6.1.5.5.7.1.1": authorityInfoAccess,
};

/** @param list - the content of the Extensions sequence. @throws {CertificateError} */
export function parseExtensions(list: DerReader): Extensions {
  const fields = noExtensions();
  const extensions = new Map<string, Extension>();
  while (!list.isEmpty) {
    const extension = parseExtension(list.inside(tag.sequence, "x509: malformed extension"));
    if (extensions.has(extension.id)) {
      throw new CertificateError(`x509: certificate contains duplicate extension with OID "${extension.id}"`);
    }
    extensions.set(extension.id, extension);
  }
  for (const extension of extensions.values()) {
    const handler = Object.hasOwn(handlers, extension.id) ? handlers[extension.id] : undefined;
    const isHandled = handler !== undefined && handler(extension, fields) !== false;
    if (extension.isCritical && !isHandled) fields.hasUnhandledCritical = true;
  }
  return fields;
}

export function noExtensions(): Extensions {
  return {
    hasUnhandledCritical: false,
    keyUsage: 0,
    extendedUsages: [],
    basicConstraints: undefined,
    subjectKeyId: undefined,
    authorityKeyId: undefined,
    alternativeNames: undefined,
    alternativeNamesValue: undefined,
    nameConstraints: undefined,
    policies: [],
    policyMappings: [],
    requireExplicitPolicy: undefined,
    inhibitPolicyMapping: undefined,
    inhibitAnyPolicy: undefined,
  };
}

function parseExtension(reader: DerReader): Extension {
  const id = reader.objectIdentifier();
  const isCritical = reader.hasNext(tag.boolean) && reader.boolean();
  return { id, isCritical, value: reader.content(tag.octetString) };
}

function subjectKeyIdentifier({ isCritical, value }: Extension, fields: Extensions): void {
  if (isCritical) throw new CertificateError("x509: subject key identifier incorrectly marked critical");
  fields.subjectKeyId = new DerReader(value, "x509: invalid subject key identifier").content(tag.octetString);
}

function authorityKeyIdentifier({ isCritical, value }: Extension, fields: Extensions): void {
  if (isCritical) throw new CertificateError("x509: authority key identifier incorrectly marked critical");
  const reader = new DerReader(value, "x509: invalid authority key identifier").inside(tag.sequence);
  fields.authorityKeyId = reader.optional(contextTag(0, "primitive"));
}

function keyUsage({ value }: Extension, fields: Extensions): void {
  const { bytes } = new DerReader(value, "x509: invalid key usage").bitString();
  fields.keyUsage = 0;
  for (let bit = 0; bit < keyUsageBits; bit++) {
    if (((bytes[bit >> 3] ?? 0) & (0x80 >> (bit & 7))) !== 0) fields.keyUsage |= 1 << bit;
  }
}

function extendedKeyUsage({ value }: Extension, fields: Extensions): void {
  const reader = new DerReader(value, "x509: invalid extended key usages").inside(tag.sequence);
  const usages: string[] = [];
  while (!reader.isEmpty) usages.push(reader.objectIdentifier());
  fields.extendedUsages = usages;
}

function basicConstraints({ value }: Extension, fields: Extensions): void {
  const reader = new DerReader(value, "x509: invalid basic constraints").inside(tag.sequence);
  const isAuthority = reader.hasNext(tag.boolean) && reader.boolean();
  const length = reader.hasNext(tag.integer) ? reader.int64() : undefined;
  if (length !== undefined && length < 0n) throw reader.error();
  fields.basicConstraints = { isAuthority, pathLengthMax: length === undefined ? undefined : Number(length) };
}

function subjectAlternativeNames({ value }: Extension, fields: Extensions): boolean {
  const reader = new DerReader(value, "x509: invalid subject alternative names").inside(tag.sequence);
  const names = { hosts: [] as string[], ips: [] as Uint8Array[], mailboxes: [] as string[], uris: [] as Url[] };
  while (!reader.isEmpty) {
    const element = reader.any();
    const text = (kind: string): string => {
      const latin1 = Buffer.from(element.content).toString("latin1");
      if (!isAscii(latin1)) throw new CertificateError(`x509: SAN ${kind} is malformed`);
      return latin1;
    };
    switch (element.tag) {
      case contextTag(1, "primitive"):
        names.mailboxes.push(text("rfc822Name"));
        break;
      case contextTag(2, "primitive"):
        names.hosts.push(text("dNSName"));
        break;
      case contextTag(6, "primitive"): {
        const uri = text("uniformResourceIdentifier");
        names.uris.push(parseUri(uri));
        break;
      }
      case contextTag(7, "primitive"):
        if (element.content.length !== 4 && element.content.length !== 16) {
          throw new CertificateError(`x509: cannot parse IP address of length ${element.content.length}`);
        }
        names.ips.push(element.content);
    }
  }
  fields.alternativeNames = names;
  fields.alternativeNamesValue = value;
  return Object.values(names).some((list) => list.length > 0);
}

function parseUri(text: string): Url {
  let reason = "invalid domain";
  try {
    const url = Url.parse(text);
    if (isDomain(url.host)) return url;
  } catch (error) {
    reason = messageOf(error);
  }
  throw new CertificateError(`x509: cannot parse URI ${quote(text)}: ${reason}`);
}

function distributionPoints({ value }: Extension): void {
  const reader = new DerReader(value, "x509: invalid CRL distribution points").inside(tag.sequence);
  while (!reader.isEmpty) {
    const point = reader.inside(tag.sequence, "x509: invalid CRL distribution point");
    const name = point.optional(contextTag(0, "constructed"));
    if (name === undefined) continue;
    const full = new DerReader(name, "x509: invalid CRL distribution point").inside(contextTag(0, "constructed"));
    while (full.hasNext(contextTag(6, "primitive"))) full.any();
  }
}

function authorityInfoAccess({ isCritical, value }: Extension): void {
  if (isCritical) throw new CertificateError("x509: authority info access incorrectly marked critical");
  const reader = new DerReader(value, "x509: invalid authority info access").inside(tag.sequence);
  while (!reader.isEmpty) {
    const access = reader.inside(tag.sequence);
    access.objectIdentifier();
    access.optional(contextTag(6, "primitive"));
  }
}

function policies({ value }: Extension, fields: Extensions): void {
  const reader = new DerReader(value, "x509: invalid certificate policies").inside(tag.sequence);
  const found = new Set<string>();
  while (!reader.isEmpty) {
    const id = reader.inside(tag.sequence).content(tag.objectIdentifier);
    const hex = Buffer.from(id).toString("hex");
    // Each arc of an OID ends with a byte below 0x80 and does not begin with 0x80.
    const isValidOid = /^(?:(?!80)(?:[89a-f].)*[0-7].)+$/.test(hex);
    if (found.has(hex) || !isValidOid) throw reader.error();
    found.add(hex);
  }
  fields.policies = [...found];
}

function policyMappings({ value }: Extension, fields: Extensions): void {
  const reader = new DerReader(value, "x509: invalid policy mappings extension").inside(tag.sequence);
  const mappings: PolicyMapping[] = [];
  while (!reader.isEmpty) {
    const mapping = reader.inside(tag.sequence);
    const [issuer, subject] = [0, 0].map(() => Buffer.from(mapping.content(tag.objectIdentifier)).toString("hex"));
    mappings.push({ issuer, subject });
  }
  fields.policyMappings = mappings;
}

function policyConstraints({ value }: Extension, fields: Extensions): void {
  const reader = new DerReader(value, "x509: invalid policy constraints extension").inside(tag.sequence);
  const optional = (number: number): number | undefined => {
    const fieldTag = contextTag(number, "primitive");
    return reader.hasNext(fieldTag) ? skipCerts(reader.int64(fieldTag)) : undefined;
  };
  fields.requireExplicitPolicy = optional(0);
  fields.inhibitPolicyMapping = optional(1);
}

/** Go ignores negative values. */
function skipCerts(value: bigint): number | undefined {
  return value < 0n ? undefined : Number(value);
}
