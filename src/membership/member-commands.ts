/** The `quorate member` commands that messages advise, quoted for a shell. */
import { shellQuote } from "../base/shell-quote.ts";
import { formatUrlsMap, type NamedUrls } from "./peer-urls.ts";

export function addCommand(member: NamedUrls): string {
  return `quorate member add ${shellQuote(formatUrlsMap([member]))}`;
}

export function replaceCommand(old: string, member: NamedUrls): string {
  return `quorate member replace ${shellQuote(old)} --with ${shellQuote(formatUrlsMap([member]))}`;
}
