/** The command that reverts a revert. */
import { textOf } from "../../../base/escaped-bytes.ts";
import { shellQuote } from "../../../base/shell-quote.ts";
import type { Revert, RevertOutcome } from "../../../tools/changes/revert.ts";
import { connected } from "../../../tools/diagnosis/shell.ts";
import { keyBytes, type Scope } from "../../../tools/history/scope.ts";
import type { Context } from "../../etcdctl/connect.ts";
import type { Invocation } from "../../shared/command.ts";
import { shellOf } from "../doctor/shell.ts";
import { encryptionConfigFlag } from "../get/value-flags.ts";
import { archiveFlags } from "../history/archive-flags.ts";
import { scopeFlags } from "../history/scope-flags.ts";

export interface Undo {
  readonly command: string;
  /** It names each key. Otherwise it repeats the selection, in which others may have written too. */
  readonly isExact: boolean;
}

const namedKeysMax = 200;
/** These select a past that need not include the revert. */
const historyChoices = ["base", "timeline", "cluster-id", "s3-as-of"];

/** Undefined if nothing has changed or will. */
export function undoCommand(
  { invocation: { flags, args }, context, scope }: { invocation: Invocation; context: Context; scope: Scope },
  revert: Revert,
  { done, requests, revision }: RevertOutcome,
): Undo | undefined {
  const keys = [...done, ...requests.keys()].map(({ change }) => change.key);
  if (keys.length === 0) return undefined;
  const given = (names: readonly string[]): string[] =>
    names.filter((name) => flags.changed(name)).map((name) => `--${name}=${shellQuote(flags.format(name))}`);
  // An argument cannot contain a zero byte.
  const isExact = scope.isExact || (keys.length <= namedKeysMax && !keys.some((key) => key.includes("\0")));
  const selection = isExact
    ? [...keys.map((key) => `--key=${shellQuote(textOf(keyBytes(key)))}`), ...given(["etcd-prefix"])]
    : given(scopeFlags.map(({ name }) => name).filter((name) => name !== "key"));
  const sources = [...archiveFlags, encryptionConfigFlag].map(({ name }) => name);
  const words = [
    "quorate revert",
    `--since=${revert.revision}`,
    ...(requests.size === 0 && revision !== undefined ? [`--until=${revision}`] : []),
    ...given(sources.filter((name) => !historyChoices.includes(name))),
    ...selection,
  ];
  const prefixes = isExact || args.length === 0 ? [] : ["--", ...args.map(shellQuote)];
  return { command: [connected({ shell: shellOf(context) }, words.join(" ")), ...prefixes].join(" "), isExact };
}
