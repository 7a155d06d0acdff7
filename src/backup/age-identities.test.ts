import { Encrypter, generateHybridIdentity, generateX25519Identity, identityToRecipient } from "age-encryption";
import { expect, test } from "vitest";
import { decryptBytes } from "./encrypt.ts";

test.each([generateX25519Identity, generateHybridIdentity])(
  "what the library encrypts is read only with a recipient's identity: %o",
  async (generate) => {
    for (let round = 0; round < 5; round++) {
      const [first, second, other] = await Promise.all([generate(), generate(), generate()]);
      const encrypter = new Encrypter();
      for (const identity of [first, second]) encrypter.addRecipient(await identityToRecipient(identity));
      const file = Buffer.from(await encrypter.encrypt("plain"));
      for (const identities of [[first], [other, second]])
        expect(Buffer.from(await decryptBytes(identities, file)).toString()).toBe("plain");
      await expect(decryptBytes([other], file)).rejects.toThrow("no identity matched");
      const edited = (edit: (share: string) => string): Buffer =>
        Buffer.from(file.toString("latin1").replace(/(?<=\n-> \S+ )\S+/, edit), "latin1");
      await expect(
        decryptBytes(
          [first],
          edited((share) => `${share}=`),
        ),
      ).rejects.toThrow("invalid");
      await expect(
        decryptBytes(
          [first],
          edited((share) => "A".repeat(share.length)),
        ),
      ).rejects.toThrow(/deriv/i);
      await expect(
        decryptBytes(
          [second],
          edited((share) => share.replace(/^./, share[0] === "B" ? "C" : "B")),
        ),
      ).rejects.toThrow("HMAC");
    }
  },
);
