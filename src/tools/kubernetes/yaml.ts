/** YAML in the style of `kubectl get -o yaml`. */
import { Document, Scalar, visit } from "yaml";
import { terminalText } from "../../base/terminal-text.ts";
import type { Json } from "./json.ts";

/** The result is safe for a terminal and parses to the same value: unsafe characters are escaped inside double quotes. */
export function yamlText(value: Json): string {
  const document = new Document(value, { version: "1.1", sortMapEntries: true, aliasDuplicateObjects: false });
  visit(document, {
    Scalar(_, node) {
      if (typeof node.value === "string" && terminalText(node.value) !== node.value) node.type = Scalar.QUOTE_DOUBLE;
    },
  });
  return terminalText(document.toString({ indentSeq: false, lineWidth: 0, doubleQuotedAsJSON: true }));
}
