/** The API server's own ciphertexts are decrypted in test/control-plane/names-and-manifests.test.ts. */
import { createCipheriv, createHash } from "node:crypto";
import { xsalsa20poly1305 } from "@noble/ciphers/salsa.js";
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { compressed, message, protobufObject } from "../../../test/support/kubernetes-values.ts";
import { messageOf } from "../../base/errors.ts";
import { diffValues, formatDiff } from "./diff.ts";
import { Decryptor } from "./encryption-config.ts";
import { type StoredValue, viewValue } from "./view.ts";

const providers = ["aescbc", "aesgcm", "secretbox"] as const;
const key = Buffer.from("/registry/secrets/shop/login");
const secretOf = (seed: number): Buffer => createHash("sha256").update(String(seed)).digest();
const login = (password: string): Buffer =>
  protobufObject("v1", "Secret", [1, message([1, "login"])], [2, message([1, "password"], [2, password])]);

function encrypted(provider: (typeof providers)[number], plain: Uint8Array, name = "key1"): StoredValue {
  const secret = secretOf(0);
  const nonce = Buffer.alloc({ aescbc: 16, aesgcm: 12, secretbox: 24 }[provider], 7);
  const [cbc, gcm] = [
    createCipheriv("aes-256-cbc", secret, Buffer.alloc(16, 7)),
    createCipheriv("aes-256-gcm", secret, nonce),
  ];
  const body = {
    aescbc: () => [cbc.update(plain), cbc.final()],
    aesgcm: () => [gcm.setAAD(key).update(plain), gcm.final(), gcm.getAuthTag()],
    secretbox: () => [xsalsa20poly1305(secret, nonce).encrypt(plain)],
  }[provider]();
  return {
    key,
    value: Buffer.concat([Buffer.from(`k8s:enc:${provider}:v1:${name}:`), nonce, ...body]),
    modRevision: 1n,
  };
}

const keys = (provider: string, name: string, ...seeds: number[]): object => ({
  [provider]: { keys: seeds.map((seed) => ({ name, secret: secretOf(seed).toString("base64") })) },
});
const decryptorOf = (...resources: object[]): Decryptor =>
  new Decryptor(JSON.stringify({ kind: "EncryptionConfiguration", resources }, undefined, "\t"));
const forSecrets = (...list: object[]): Decryptor => decryptorOf({ resources: ["secrets"], providers: list });

describe.each(providers)("%s", (provider) => {
  const decryptor = forSecrets(keys(provider, "key1", 1, 0));

  test("a Secret, also a compressed one, is decrypted by the second key of its name, and stays masked", () => {
    for (const plain of [login("hunter2"), compressed(login("hunter2"))]) {
      const stored = encrypted(provider, plain);
      expect(viewValue(stored, { decryptor })).toMatchObject({ object: { data: { password: "***" } }, raw: undefined });
      const revealed = viewValue(stored, { decryptor, revealSecrets: true });
      expect(revealed.object).toMatchObject({ data: { password: btoa("hunter2") } });
      expect(revealed.label).toContain(`decrypted (${provider}, key key1)`);
    }
    const diff = diffValues(encrypted(provider, login("a")), encrypted(provider, login("b")), { decryptor });
    expect(formatDiff(diff)).toContain('+  password: "*** (after)"');
  });

  test("a wrong key never yields a value", () => {
    const wrong = forSecrets(keys(provider, "key1", ...Array.from({ length: 1000 }, (_, at) => at + 1)));
    const view = viewValue(encrypted(provider, login("hunter2")), { decryptor: wrong, revealSecrets: true });
    expect(view).toMatchObject({ format: "encrypted", text: "", problem: expect.stringContaining("key1 in the") });
  });

  test("a missing key is named, and a truncated value is refused", () => {
    expect(viewValue(encrypted(provider, login("a"), "old"), { decryptor }).problem).toContain(
      `no ${provider} key named old`,
    );
    const { value } = encrypted(provider, login("a"));
    for (let size = `k8s:enc:${provider}:v1:key1:`.length; size < value.length; size++) {
      expect(decryptor.decrypt(key, value.subarray(0, size))).toHaveProperty("problem");
    }
  });
});

test("a KMS value stays opaque, without an error", () => {
  const decryptor = forSecrets({ kms: { apiVersion: "v2", name: "vault" } });
  const view = viewValue({ key, value: Buffer.from("k8s:enc:kms:v2:vault:\x01"), modRevision: 1n }, { decryptor });
  expect(view).toMatchObject({ format: "encrypted", label: expect.stringContaining("kms v2, key vault") });
  expect(view.problem).toBeUndefined();
});

test("a resource is read with the keys of its own rules, else its group's, else those of *.*", () => {
  const rules = [
    { resources: ["events", "nodes"], providers: [{ identity: {} }] },
    { resources: ["secrets", "widgets.example.com"], providers: [keys("aescbc", "a", 1), { identity: {} }] },
    { resources: ["secrets"], providers: [{ kms: { name: "b" } }] },
    { resources: ["*.apps", "*."], providers: [keys("aesgcm", "c", 1)] },
  ];
  const read = (decryptor: Decryptor, path: string): string | undefined =>
    decryptor
      .encryptionsFor(path)
      ?.map(({ provider, keyName }) => `${provider}:${keyName}`)
      .join();
  const paths = ["secrets", "minions", "deployments", "services/specs", "example.com/widgets", "ingress", "ranges"];
  const expected = [
    "aescbc:a,identity:,kms v1:b",
    "identity:",
    "aesgcm:c",
    "aesgcm:c",
    "aescbc:a,identity:",
    "identity:",
    undefined,
  ];
  expect(paths.map((path) => read(decryptorOf(...rules), path))).toEqual(expected);
  const all = decryptorOf(...rules, { resources: ["*.*"], providers: [keys("secretbox", "d", 1)] });
  expect(paths.map((path) => read(all, path))).toEqual(expected.with(5, "secretbox:d"));
});

const secret = secretOf(0).toString("base64");
const yaml = `---
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets] # a comment
  providers: &all
  - aescbc:
      keys:
      - name: "0123"
        secret: |
          ${secret}
    secretbox: null
  - identity: {}
- resources:
  - '*.*'
  providers: *all
---
`;

test("YAML may have comments, aliases, block scalars, nulls and further documents", () => {
  expect(new Decryptor(yaml).decrypt(key, encrypted("aescbc", login("a"), "0123").value)).toEqual({
    value: login("a"),
  });
});

test("no error quotes a key, however the file is damaged", async () => {
  const edit = fc.tuple(
    fc.nat(yaml.length),
    fc.nat(30),
    fc.constantFrom("", "*", "&", "!", "[", '"', ": ", "\n", "\t", "%", secret),
  );
  const errors = new Set<string>();
  const property = fc.property(fc.array(edit, { minLength: 1, maxLength: 3 }), (edits) => {
    try {
      void new Decryptor(
        edits.reduce((text, [at, size, added]) => text.slice(0, at) + added + text.slice(at + size), yaml),
      );
    } catch (error) {
      errors.add(messageOf(error));
    }
  });
  await fc.assert(property, { numRuns: 1000 });
  expect(errors.size).toBeGreaterThan(10);
  for (const error of errors)
    expect(error).toMatch(/^(line \d+ is not valid|it is not|it has an invalid|resources)[a-zA-Z\d ,.[\]]*$/);
  for (let at = 0; at < 36; at++) expect([...errors].join()).not.toContain(secret.slice(at, at + 6));
});
