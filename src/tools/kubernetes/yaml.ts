/** YAML in the style of `kubectl get -o yaml`. */
import { Document, Scalar, visit } from "yaml";
import { terminalText } from "../../base/terminal-text.ts";
import type { Json } from "./json.ts";

/** Go's YAML reader ignores underscores in a number, and takes more prefixes than YAML 1.1. */
const numberForGo = /^[-+]?(0[box][-+]?[\da-f]+|(\.\d+|\d+(\.\d*)?)(e[-+]?\d+)?)$/i;

/** YAML also forbids these two characters. */
function escaped(text: string): string {
  return terminalText(text).replaceAll("\ufffe", "\\ufffe").replaceAll("\uffff", "\\uffff");
}

/** Whether kubectl would misread or reject the plain or block form. */
function needsQuotes(text: string): boolean {
  return (
    /^\s|\t/.test(text.includes("\n") ? text[0] : text) || numberForGo.test(text.replaceAll("_", "")) || text === "<<"
  );
}

/** The result is safe for a terminal, and kubectl reads the same value: unsafe characters are escaped inside double quotes. */
export function yamlText(value: Json): string {
  const document = new Document(value, {
    version: "1.1",
    sortMapEntries: true,
    aliasDuplicateObjects: false,
    // A key named << is data.
    merge: false,
    customTags: (tags) => tags.filter((tag) => typeof tag === "string" || tag.tag !== "tag:yaml.org,2002:merge"),
  });
  visit(document, {
    Scalar(_, node) {
      if (typeof node.value === "string" && (escaped(node.value) !== node.value || needsQuotes(node.value)))
        node.type = Scalar.QUOTE_DOUBLE;
    },
  });
  return escaped(document.toString({ indentSeq: false, lineWidth: 0, doubleQuotedAsJSON: true }));
}
