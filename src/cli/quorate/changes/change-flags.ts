/** The flags with which `changes` and `revert` select writes. */
import type { FlagSpec } from "../../shared/flags.ts";
import { scopeFlags } from "../history/scope-flags.ts";

export const changeFlags: readonly FlagSpec[] = [
  ...scopeFlags,
  {
    name: "manager",
    type: "string",
    initial: "",
    usage: "select the objects that this Kubernetes field manager wrote, and the deletions of objects that it managed",
  },
  {
    name: "since",
    type: "string",
    initial: "",
    usage: 'select the writes after this revision or, with --from, from this time, such as 14:00 or "20m ago"',
  },
  {
    name: "until",
    type: "string",
    initial: "",
    usage: "select the writes up to this revision or time (default: now)",
  },
];
