/** Reads the flags of value-flags.ts. A separate file, so that declaring the flags does not load the decoder. */
import { messageOf } from "../../../base/errors.ts";
import { readUserText } from "../../../platform/node/user-file.ts";
import { Decryptor } from "../../../tools/kubernetes/encryption-config.ts";
import type { ViewOptions } from "../../../tools/kubernetes/view.ts";
import { badArguments } from "../../shared/failure.ts";
import type { FlagSet } from "../../shared/flags.ts";
import { encryptionConfigFlag } from "./value-flags.ts";

/** @throws {CommandFailure} as {@link decryptorOf}. */
export function viewOptions(flags: FlagSet): ViewOptions {
  return {
    revealSecrets: flags.bool("show-secrets"),
    showManagedFields: flags.bool("show-managed-fields"),
    decryptor: decryptorOf(flags),
  };
}

const decryptors = new WeakMap<FlagSet, Decryptor>();

/** Reads the file of `--encryption-config`, once. @throws {CommandFailure} if it is unreadable or invalid. */
export function decryptorOf(flags: FlagSet): Decryptor | undefined {
  const { name } = encryptionConfigFlag;
  if (!flags.changed(name)) return undefined;
  try {
    const decryptor = decryptors.get(flags) ?? new Decryptor(readUserText(flags.text(name)));
    decryptors.set(flags, decryptor);
    return decryptor;
  } catch (error) {
    throw badArguments(`--${name}: ${messageOf(error)}`);
  }
}
