/** The membership commands that messages advise, quoted for a shell. */
import { shellQuote } from "../base/shell-quote.ts";
import { formatUrlsMap, type NamedUrls } from "./peer-urls.ts";

export function addCommand(member: NamedUrls): string {
  return `quorate member add ${shellQuote(formatUrlsMap([member]))}`;
}

/** `quorate member add` would promote it. */
export function addLearnerCommand({ name, peerUrls }: NamedUrls): string {
  return `etcdctl member add ${shellQuote(name)} --learner --peer-urls=${shellQuote(peerUrls.join(","))}`;
}

export function replaceCommand(old: string, member: NamedUrls): string {
  return `quorate member replace ${shellQuote(old)} --with ${shellQuote(formatUrlsMap([member]))}`;
}
