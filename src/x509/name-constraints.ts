/**
 * The name constraints extension (RFC 5280, section 4.2.1.10): the subtrees of names for which a CA may or may not
 * issue certificates. directoryName constraints are unsupported, so a critical extension that has one makes the
 * certificate unusable.
 */
import { quote } from "../base/quote.ts";
import { CertificateError } from "./certificate-error.ts";
import { contextTag, DerReader, tag } from "./der.ts";
import { parseIp } from "./ip.ts";
import { isAscii, isDomain, parseMailbox } from "./names.ts";

export interface Network {
  readonly address: Uint8Array;
  readonly mask: Uint8Array;
}

export interface Subtrees {
  readonly hosts: readonly string[];
  readonly networks: readonly Network[];
  readonly mailboxes: readonly string[];
  readonly uriHosts: readonly string[];
}

export interface NameConstraints {
  readonly permitted: Subtrees;
  readonly excluded: Subtrees;
  /** Some constraints are on name types that are not checked. */
  readonly hasOtherKinds: boolean;
}

/** @throws {CertificateError} */
export function parseNameConstraints(value: Uint8Array): NameConstraints {
  const malformed = "x509: invalid NameConstraints extension";
  const outer = new DerReader(value, malformed);
  const reader = outer.inside(tag.sequence);
  const [permitted, excluded] = [0, 1].map((number) => reader.optional(contextTag(number, "constructed")));
  if (!outer.isEmpty || !reader.isEmpty) throw reader.error();
  if ((permitted?.length ?? 0) + (excluded?.length ?? 0) === 0) {
    throw new CertificateError("x509: empty name constraints extension");
  }
  let hasOtherKinds = false;
  const [permittedTrees, excludedTrees] = [permitted, excluded].map((bytes) =>
    parseSubtrees(new DerReader(bytes ?? new Uint8Array(), malformed), () => {
      hasOtherKinds = true;
    }),
  );
  return { permitted: permittedTrees, excluded: excludedTrees, hasOtherKinds };
}
function parseSubtrees(reader: DerReader, foundOtherKind: () => void): Subtrees {
  const trees = {
    hosts: [] as string[],
    networks: [] as Network[],
    mailboxes: [] as string[],
    uriHosts: [] as string[],
  };
  while (!reader.isEmpty) {
    const { tag: kind, content } = reader.inside(tag.sequence).any();
    const text = Buffer.from(content).toString("latin1");
    const domain = (nameType: string): string => {
      if (!isAscii(text)) throw new CertificateError(`x509: invalid constraint value: ${quote(text)}`);
      if (isDomain(text, { isConstraint: true })) return text;
      throw new CertificateError(`x509: failed to parse ${nameType} constraint ${quote(text)}`);
    };
    switch (kind) {
      case contextTag(1, "primitive"):
        trees.mailboxes.push(text.includes("@") && parseMailbox(text) !== undefined ? text : domain("rfc822Name"));
        break;
      case contextTag(2, "primitive"):
        trees.hosts.push(domain("dnsName"));
        break;
      case contextTag(6, "primitive"):
        if (parseIp(text) !== undefined) {
          throw new CertificateError(`x509: failed to parse URI constraint ${quote(text)}: cannot be IP address`);
        }
        trees.uriHosts.push(domain("URI"));
        break;
      case contextTag(7, "primitive"):
        trees.networks.push(parseNetwork(content));
        break;
      default:
        foundOtherKind();
    }
  }
  return trees;
}

function parseNetwork(content: Uint8Array): Network {
  if (content.length !== 8 && content.length !== 32) {
    throw new CertificateError(`x509: IP constraint contained value of length ${content.length}`);
  }
  const [address, mask] = [content.subarray(0, content.length / 2), content.subarray(content.length / 2)];
  const bits = Array.from(mask, (byte) => byte.toString(2).padStart(8, "0")).join("");
  if (bits.includes("01")) {
    throw new CertificateError(`x509: IP constraint contained invalid mask ${Buffer.from(mask).toString("hex")}`);
  }
  return { address, mask };
}
