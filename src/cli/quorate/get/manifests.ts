/** The output of `get --write-out manifest`. */
import { messageOf } from "../../../base/errors.ts";
import { isObject } from "../../../tools/kubernetes/json.ts";
import { manifestOf } from "../../../tools/kubernetes/manifest.ts";
import { type StoredValue, type ViewOptions, viewValue } from "../../../tools/kubernetes/view.ts";
import { yamlText } from "../../../tools/kubernetes/yaml.ts";
import type { Terminal } from "../../shared/terminal.ts";
import { shownKey } from "./value-flags.ts";

/** Prints one YAML document. @returns the error message instead, if the value has no manifest. */
export function printManifest(stored: StoredValue, options: ViewOptions, { output }: Terminal): string[] {
  let text: string;
  try {
    text = manifestText(stored, options);
  } catch (error) {
    return [`no manifest for ${shownKey(stored.key)}: ${messageOf(error)}`];
  }
  output.write(`---\n# ${shownKey(stored.key)}, revision ${stored.modRevision}\n${text}`);
  return [];
}

/** @throws {Error} with the reason. A masked object has no manifest, because applying it would store the masks. */
function manifestText(stored: StoredValue, options: ViewOptions): string {
  const { format, object, isMasked, problem, label } = viewValue(stored, { ...options, showManagedFields: true });
  if (problem !== undefined) throw new Error(problem);
  if (format === "encrypted") {
    throw new Error(`it is ${label}${options.decryptor === undefined ? "; pass --encryption-config" : ""}`);
  }
  const manifest = manifestOf(isObject(object) ? object : {});
  if (isMasked) throw new Error("it holds credentials; pass --show-secrets");
  return yamlText(manifest);
}
