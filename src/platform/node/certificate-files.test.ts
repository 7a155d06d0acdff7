import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { isAuthority, type KeyKind, keyPair, makeCertificate } from "../../../test/support/generated-certificates.ts";
import { parseAuthorities, readKeyPair } from "./certificate-files.ts";

let folder: string;

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), "quorate-files-"));
});
afterAll(() => rmSync(folder, { recursive: true }));

function write(name: string, content: string | Uint8Array): string {
  const path = join(folder, name);
  writeFileSync(path, content);
  return path;
}

function subjectOf(certificate: string | Uint8Array, key: string | Uint8Array): string {
  return readKeyPair(write("own.crt", certificate), write("own.key", key)).certificate.subject.text;
}

const forms: readonly (readonly [KeyKind, "pkcs1" | "pkcs8" | "sec1"])[] = [
  ["rsa2048", "pkcs1"],
  ["rsa2048", "pkcs8"],
  ["p256", "sec1"],
  ["p256", "pkcs8"],
  ["p521", "sec1"],
  ["ed25519", "pkcs8"],
  ["ml-dsa-44", "pkcs8"],
  ["ml-dsa-87", "pkcs8"],
];

test.each(forms)("reads a %s key in %s format", (kind, type) => {
  const { privateKey } = keyPair(kind);
  const key = privateKey.export({ type, format: "pem" });
  expect(subjectOf(makeCertificate({ key: kind }).pem, key)).toBe("CN=leaf");
  // Some tools label every key "PRIVATE KEY".
  expect(subjectOf(makeCertificate({ key: kind }).pem, key.replace(/(BEGIN|END) \w+ PRIVATE/g, "$1 PRIVATE"))).toBe(
    "CN=leaf",
  );
});

test("reads PEM files with surrounding text, any line ending and any Unicode encoding", () => {
  const { pem, key } = makeCertificate();
  const keyText = key.export({ type: "sec1", format: "pem" });
  const parameters = "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n";
  const utf16 = Buffer.from(`\ufeff${pem}`, "utf16le");
  for (const certificate of [
    `Certificate:\n    Data:\n        Version: 3 (0x2)\n${pem}`,
    `Bag Attributes\n    friendlyName: caf\u00e9\nsubject=CN = leaf\n${pem}trailing text`,
    pem.replaceAll("\n", "\r\n"),
    pem.replaceAll("\n", "\r"),
    `\ufeff${pem}`,
    utf16,
    Buffer.from(utf16).swap16(),
    pem.replaceAll("\n", "  \n"),
    pem.trimEnd(),
  ]) {
    expect(subjectOf(certificate, `${parameters}${keyText}`)).toBe("CN=leaf");
  }
  expect(subjectOf(pem, Buffer.from(`\ufeff${keyText}`, "utf16le"))).toBe("CN=leaf");
});

test("finds the leaf certificate at any position in the file", () => {
  const root = makeCertificate({ name: "root", keyNumber: 1, extensions: [isAuthority()] });
  const leaf = makeCertificate({ issuer: root });
  const key = leaf.key.export({ type: "pkcs8", format: "pem" });
  const pair = readKeyPair(write("chain.crt", root.pem + leaf.pem), write("chain.key", key));
  expect(pair.certificate.subject.text).toBe("CN=leaf");
  expect(pair.chain.map((der) => Buffer.from(der))).toEqual([leaf.der, root.der]);
});

test("a CA file yields all its certificates, ignores other blocks, and fails if a certificate is malformed", () => {
  const [one, other] = [1, 2].map((keyNumber) => makeCertificate({ name: "twin", keyNumber }));
  const key = one.key.export({ type: "pkcs8", format: "pem" });
  expect(parseAuthorities(Buffer.from(`old:\n${one.pem}${key}new:\r\n${other.pem}`), "ca.crt")).toHaveLength(2);
  const broken = one.pem.replace(/\n.{20}/, `\n${"A".repeat(20)}`);
  expect(() => parseAuthorities(Buffer.from(broken + other.pem), "ca.crt")).toThrow("x509: malformed certificate");
  expect(() => parseAuthorities(Buffer.from("nothing"), "ca.crt")).toThrow("no certificate in this file");
});

test("unusable key pairs are rejected with Go's messages", () => {
  const { pem, key } = makeCertificate();
  const keyText = key.export({ type: "pkcs8", format: "pem" });
  const unrelatedKey = keyPair("p256", 7).privateKey.export({ type: "pkcs8", format: "pem" });
  expect(() => subjectOf(pem, unrelatedKey)).toThrow("tls: private key does not match public key");
  expect(() => subjectOf(keyText, pem)).toThrow("PEM inputs may have been switched");
  expect(() => subjectOf(pem, pem)).toThrow("tls: found a certificate rather than a key");
  expect(() => subjectOf(pem, "nothing")).toThrow("tls: failed to find any PEM data in key input");
  const ed448 = keyPair("ed448").privateKey.export({ type: "pkcs8", format: "pem" });
  expect(() => subjectOf(pem, ed448)).toThrow("tls: found unknown private key type in PKCS#8 wrapping");
});
