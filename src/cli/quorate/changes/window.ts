/** Reads `--since`, `--until` and `--manager`. */
import { NodeClock } from "../../../platform/node/clock.ts";
import type { ChangeOptions } from "../../../tools/changes/change-set.ts";
import type { Bound } from "../../../tools/changes/window.ts";
import type { Scope } from "../../../tools/history/scope.ts";
import type { Invocation } from "../../shared/command.ts";
import { badArguments } from "../../shared/failure.ts";
import { decryptorOf } from "../get/view-options.ts";
import { timeOfFlag } from "../history/past.ts";

export function readBounds(invocation: Invocation): { since: Bound | undefined; until: Bound | undefined } {
  const { flags } = invocation;
  const [since, until] = ["since", "until"].map((name): Bound | undefined => {
    if (/^\d{1,18}$/.test(flags.text(name))) return BigInt(flags.text(name));
    const timeMs = timeOfFlag(invocation, name);
    if (timeMs !== undefined && timeMs !== Infinity && !flags.changed("from"))
      throw badArguments(`a time for --${name} needs --from, because only a backup records times; or give a revision`);
    return timeMs;
  });
  if (since !== undefined && until !== undefined && typeof since === typeof until && since > until)
    throw badArguments("--since is after --until");
  return { since, until };
}

/** Checks the flags at once. @returns the options for a scope. */
export function readChangeOptions({ flags, terminal }: Invocation): (scope: Scope) => ChangeOptions {
  const manager = flags.changed("manager") ? flags.text("manager") : undefined;
  if (manager === "") throw badArguments("--manager needs the name of a field manager");
  const decryptor = decryptorOf(flags);
  const onProgress = (done: number, total: number): void => terminal.progress?.show(done, total);
  return (scope) => ({ scope, manager, decryptor, onProgress, clock: new NodeClock() });
}
