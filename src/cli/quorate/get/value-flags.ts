/** Flags and output shared by the commands that show stored keys and values. */
import { asBuffer } from "../../../base/bytes.ts";
import { printableKey } from "../../../base/printable-key.ts";
import type { FlagSpec } from "../../shared/flags.ts";

export const encryptionConfigFlag: FlagSpec = {
  name: "encryption-config",
  completes: "file",
  type: "string",
  initial: "",
  usage: "the API server's --encryption-provider-config file, to decrypt values",
};

export const valueFlags: readonly FlagSpec[] = [
  { name: "show-secrets", type: "bool", initial: false, usage: "show the contents of Kubernetes Secrets" },
  { name: "show-managed-fields", type: "bool", initial: false, usage: "show metadata.managedFields" },
  encryptionConfigFlag,
];

export { wantsJson } from "../output-format.ts";

const keyCharactersMax = 1000;

/** A key for a terminal: quoted unless it consists of visible ASCII characters. */
export function shownKey(key: Uint8Array): string {
  return printableKey(key, keyCharactersMax);
}

/** A key in JSON output: as text, and losslessly as base64. */
export function keyFields(key: Uint8Array): { key: string; keyBase64: string } {
  return { key: asBuffer(key).toString("utf8"), keyBase64: asBuffer(key).toString("base64") };
}

/** `1 key`, `2 keys`. */
