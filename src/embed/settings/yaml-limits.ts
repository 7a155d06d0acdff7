/** Limits on the structure of a YAML file. They apply while it is parsed, before a tree is built or any recursion begins. */
import { CST, Lexer, type LineCounter, Parser } from "yaml";
import { YamlSyntaxError } from "./yaml-syntax-error.ts";

const depthMax = 64;
/** The parser keeps an object for each token. A file that sets and comments on every flag has about 2,000. */
const tokensMax = 100_000;
/** Resolving one alias searches the whole document. */
const aliasesMax = 1000;
/** The parser's stack also holds the document and the current scalar. */
const stackOverhead = 2;

/** @throws {YamlSyntaxError} at the first token that exceeds a limit. */
export function* parseWithinLimits(text: string, lines: LineCounter): Iterable<CST.Token> {
  const parser = new Parser(lines.addNewLine);
  const exceeded = (limit: string) => new YamlSyntaxError(lines.lineStarts.length, `exceeded the limit of ${limit}`);
  let tokens = 0;
  let aliases = 0;
  lines.addNewLine(0);
  for (const token of new Lexer().lex(text)) {
    if (++tokens > tokensMax) throw exceeded(`${tokensMax} tokens`);
    if (CST.tokenType(token) === "alias" && ++aliases > aliasesMax) throw exceeded(`${aliasesMax} aliases`);
    yield* parser.next(token);
    if (parser.stack.length > depthMax + stackOverhead) throw exceeded(`${depthMax} levels of nesting`);
  }
  yield* parser.end();
}
