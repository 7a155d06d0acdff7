/**
 * Escapes everything that a terminal would interpret in a program's output, except tabs and line feeds. JSON keeps its meaning.
 * A name that must stay on one line still needs `printableText`.
 */
import { terminalText } from "../../base/terminal-text.ts";
import { textOf } from "../../base/escaped-bytes.ts";
import type { Sink, Terminal } from "./terminal.ts";

export function escapingTerminal(terminal: Terminal): Terminal {
  const escaping = (sink: Sink): Sink => ({
    write: (part) => sink.write(terminalText(typeof part === "string" ? part : textOf(part))),
  });
  return { ...terminal, output: escaping(terminal.output), error: escaping(terminal.error) };
}
