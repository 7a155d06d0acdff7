/** Names in certificates: distinguished names, DNS names, mailboxes and URIs. */
import { CertificateError } from "./certificate-error.ts";
import { DerReader, tag } from "./der.ts";

/** The parts of a subject or issuer that quorate uses. */
export interface DistinguishedName {
  /** The last CN if there are several, as in Go; empty if there is none. */
  readonly commonName: string;
  /** The first O; empty if there is none. */
  readonly organization: string;
  /** `CN=server,O=Kubernetes`, the most specific part first. */
  readonly text: string;
}

const attributeNames: Readonly<Record<string, string>> = {
  "2.5.4.3": "CN",
  "2.5.4.5": "SERIALNUMBER",
  "2.5.4.6": "C",
  "2.5.4.7": "L",
  "2.5.4.8": "ST",
  "2.5.4.9": "STREET",
  "2.5.4.10": "O",
  "2.5.4.11": "OU",
  "2.5.4.17": "POSTALCODE",
};

/** @param name - the complete DER element. @throws {CertificateError} */
export function parseName(name: Uint8Array): DistinguishedName {
  const reader = new DerReader(name, "x509: invalid RDNSequence").inside(tag.sequence);
  const parts: string[] = [];
  let commonName = "";
  let organization: string | undefined;
  while (!reader.isEmpty) {
    const set = reader.inside(tag.set);
    const attributes: string[] = [];
    while (!set.isEmpty) {
      const attribute = set.inside(tag.sequence, "x509: invalid RDNSequence: invalid attribute");
      const id = attribute.objectIdentifier();
      const element = attribute.any();
      const value = stringOf(element.tag, element.content);
      if (id === "2.5.4.3") commonName = value;
      if (id === "2.5.4.10") organization ??= value;
      attributes.push(`${attributeNames[id] ?? id}=${value.replace(/[,+"\\<>;]/g, "\\$&")}`);
    }
    parts.push(attributes.join("+"));
  }
  return { commonName, organization: organization ?? "", text: parts.reverse().join(",") };
}

const stringTag = { utf8: 0x0c, numeric: 0x12, printable: 0x13, t61: 0x14, ia5: 0x16, bmp: 0x1e } as const;
const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Decodes an ASN.1 string and validates its character set. As in Go, PrintableString also allows `*` and `&`. */
function stringOf(stringKind: number, content: Uint8Array): string {
  const latin1 = Buffer.from(content).toString("latin1");
  switch (stringKind) {
    case stringTag.t61:
      return latin1;
    case stringTag.printable:
      if (/^[A-Za-z0-9'()+,\-./ :=?*&]*$/.test(latin1)) return latin1;
      break;
    case stringTag.numeric:
      if (/^[0-9 ]*$/.test(latin1)) return latin1;
      break;
    case stringTag.ia5:
      if (isAscii(latin1)) return latin1;
      break;
    case stringTag.utf8:
      try {
        return utf8.decode(content);
      } catch {
        break; // thrown below
      }
    case stringTag.bmp: {
      const text =
        content.length % 2 === 0 ? Buffer.from(content).swap16().toString("utf16le").replace(/\0$/, "") : "\uffff";
      if (!/[\ud800-\udfff\ufdd0-\ufdef\ufffe\uffff]/.test(text)) return text;
      break;
    }
  }
  throw new CertificateError("x509: invalid RDNSequence: invalid attribute value");
}

export function isAscii(text: string): boolean {
  // eslint-disable-next-line no-control-regex
  return /^[\0-\x7f]*$/.test(text);
}

/** Go's lenient domain syntax. A constraint may begin with a dot, and the empty string is valid. */
export function isDomain(text: string, { isConstraint = false } = {}): boolean {
  const domain = isConstraint ? text.replace(/^\.(?=.)/, "") : text;
  return domain === "" || /^[!-\-/-~]+(?:\.[!-\-/-~]+)*$/.test(domain);
}

export function lowerCase(text: string): string {
  return text.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}

export interface Mailbox {
  readonly local: string;
  readonly domain: string;
}

/** Parses an RFC 2821 mailbox, `local@domain`, whose local part may be quoted. Undefined if it is invalid. */
export function parseMailbox(text: string): Mailbox | undefined {
  const quoted = /^"((?:[^"\\\0\t\n\r]|\\[^\0\n\r])*)"@(.*)$/s.exec(text);
  const plain = /^((?:\\.|[A-Za-z0-9!#$%&'*+\-/=?^_`{|}~.])+)@(.*)$/s.exec(text);
  const [, rawLocal, domain] = quoted ?? plain ?? [];
  if (rawLocal === undefined || !isAscii(text)) return undefined;
  const local = rawLocal.replace(/\\(.)/gs, "$1");
  if (quoted === null && /^\.|\.$|\.\./.test(local)) return undefined;
  const isValidDomain = domain === "" || (isDomain(domain) && !domain.startsWith("."));
  return isValidDomain ? { local, domain } : undefined;
}
