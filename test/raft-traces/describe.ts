/** Formats Raft's data structures as etcd-io/raft's traces print them. */
import { unreachable } from "../../src/base/assert.ts";
import { quoteBytes } from "../../src/base/quote.ts";
import { formatConfChanges } from "../../src/raft/confchange/notation.ts";
import {
  describeConfState,
  describeMessageType,
  describeProgress,
  describeRole,
  hex,
} from "../../src/raft/describe.ts";
import { compareIds } from "../../src/raft/quorum/majority.ts";
import type { Ready } from "../../src/raft/ready.ts";
import type { SoftState } from "../../src/raft/soft-state.ts";
import type { ProgressMap } from "../../src/raft/tracker.ts";
import { decodeConfChange, decodeConfChangeV2 } from "../../src/wire/raft/conf-change-codec.ts";
import { RaftDecodeError } from "../../src/wire/raft/reader.ts";
import {
  type Entry,
  EntryType,
  type HardState,
  isEmptySnapshot,
  LOCAL_APPEND_THREAD,
  LOCAL_APPLY_THREAD,
  type Message,
  NONE,
  type Snapshot,
} from "../../src/wire/raft/types.ts";

const names = new Map<EntryType, string>(Object.entries(EntryType).map(([name, type]) => [type, `Entry${name}`]));

function describeSoftState(state: SoftState): string {
  return `Lead:${state.lead} State:${describeRole(state.role)}`;
}

function describeHardState(state: HardState): string {
  const vote = state.vote === NONE ? "" : ` Vote:${state.vote}`;
  return `Term:${state.term}${vote} Commit:${state.commit}`;
}

function describeSnapshot(snapshot: Snapshot): string {
  const { index, term, confState } = snapshot.metadata;
  return `Index:${index} Term:${term} ConfState:${describeConfState(confState)}`;
}

/** `1/4 EntryNormal "data"`: term, index, type, and the data or the conf changes in it. */
function describeEntry(entry: Entry): string {
  const content = describeContent(entry);
  return `${entry.term}/${entry.index} ${names.get(entry.type)}${content === "" ? "" : ` ${content}`}`;
}

function describeContent(entry: Entry): string {
  try {
    switch (entry.type) {
      case EntryType.Normal:
        return quoteBytes(entry.data);
      case EntryType.ConfChange:
        return formatConfChanges([decodeConfChange(entry.data)]);
      case EntryType.ConfChangeV2:
        return formatConfChanges(decodeConfChangeV2(entry.data).changes);
      default:
        return unreachable(entry.type);
    }
  } catch (error) {
    // Formatting never fails: an entry that cannot be decoded is shown as the error message.
    if (error instanceof RaftDecodeError) return error.message;
    throw error;
  }
}

/** A line for each entry. */
export function describeEntries(entries: readonly Entry[]): string {
  return entries.map((entry) => `${describeEntry(entry)}\n`).join("");
}

/** One line, or several if the message carries entries, a snapshot or responses. There is no trailing newline. */
export function describeMessage(message: Message, indent = ""): string {
  const { type, term, logTerm, index, entries, snapshot } = message;
  let text = `${indent}${target(message.from)}->${target(message.to)} ${describeMessageType(type)}`;
  text += ` Term:${term} Log:${logTerm}/${index}`;
  if (message.reject) text += ` Rejected (Hint: ${message.rejectHint})`;
  if (message.commit !== 0) text += ` Commit:${message.commit}`;
  if (message.vote !== NONE) text += ` Vote:${message.vote}`;
  if (entries.length === 1) {
    text += ` Entries:[${describeEntry(entries[0])}]`;
  } else if (entries.length > 1) {
    text += " Entries:[";
    for (const entry of entries) text += `\n${indent}  ${describeEntry(entry)}`;
    text += `\n${indent}]`;
  }
  if (snapshot !== undefined && !isEmptySnapshot(snapshot)) {
    text += `\n${indent}  Snapshot: ${describeSnapshot(snapshot)}`;
  }
  if (message.responses.length > 0) {
    text += " Responses:[";
    for (const response of message.responses) text += `\n${describeMessage(response, `${indent}  `)}`;
    text += `\n${indent}]`;
  }
  return text;
}

function target(id: bigint): string {
  if (id === NONE) return "None";
  if (id === LOCAL_APPEND_THREAD) return "AppendThread";
  if (id === LOCAL_APPLY_THREAD) return "ApplyThread";
  return hex(id);
}

/** `<empty Ready>`, or a heading and a section for each part, with a trailing newline. */
export function describeReady(ready: Ready): string {
  let text = "";
  if (ready.softState !== undefined) text += `${describeSoftState(ready.softState)}\n`;
  if (ready.hardState !== undefined) text += `HardState ${describeHardState(ready.hardState)}\n`;
  if (ready.readStates.length > 0) {
    const states = ready.readStates.map((state) => `{${state.index} [${state.context.join(" ")}]}`);
    text += `ReadStates [${states.join(" ")}]\n`;
  }
  if (ready.entries.length > 0) text += `Entries:\n${describeEntries(ready.entries)}`;
  if (ready.snapshot !== undefined) text += `Snapshot ${describeSnapshot(ready.snapshot)}\n`;
  if (ready.committedEntries.length > 0) text += `CommittedEntries:\n${describeEntries(ready.committedEntries)}`;
  if (ready.messages.length > 0) {
    text += "Messages:\n";
    for (const message of ready.messages) text += `${describeMessage(message)}\n`;
  }
  return text === "" ? "<empty Ready>" : `Ready MustSync=${ready.mustSync}:\n${text}`;
}

/** A line for each member, in ascending order of id. */
export function describeProgressMap(progress: ProgressMap): string {
  const members = [...progress.values()].sort((a, b) => compareIds(a.id, b.id));
  return members.map((member) => `${member.id}: ${describeProgress(member)}\n`).join("");
}
