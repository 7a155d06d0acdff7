import { generateHybridIdentity, generateX25519Identity, identityToRecipient } from "age-encryption";
import { expect, test } from "vitest";
import { createEncrypter, decryptBytes } from "./encrypt.ts";

const identities = await Promise.all([generateX25519Identity(), generateHybridIdentity()]);
const recipients = await Promise.all(identities.map(identityToRecipient));

test.each([0, 1])("recipients of one kind can decrypt: %i", async (kind) => {
  const encrypted = await createEncrypter([recipients[kind], recipients[kind]]).encrypt(Uint8Array.of(7));
  expect([...(await decryptBytes([identities[kind]], encrypted))]).toEqual([7]);
});

test("a mix of classic and post-quantum recipients is rejected before anything is encrypted", () => {
  expect(() => createEncrypter(recipients)).toThrow("cannot be mixed");
});
