/** One key: its metadata, value, history and diffs. Every value passes through `viewValue`, which masks Secrets. */
import { hex16 } from "../../../base/hex.ts";
import { asBuffer, equalBytes } from "../../../base/bytes.ts";
import { terminalText } from "../../../base/terminal-text.ts";
import { ClusterHistory } from "../../history/cluster-history.ts";
import { readKeyHistory, valueAt } from "../../history/key-history.ts";
import { type DiffHunk, diffValues } from "../../kubernetes/diff.ts";
import { encryptionOf } from "../../kubernetes/encryption-config.ts";
import { hexDump, type StoredValue, type ValueView, type ViewOptions, viewValue } from "../../kubernetes/view.ts";
import type { KeyValue } from "../../../wire/gen/mvccpb/kv.ts";
import type { ByteString, Diff, Draft, History, KeyState, Value } from "../api.ts";
import { ApiError } from "./api-error.ts";
import { nameOf, toBytes } from "./byte-string.ts";
import { readLease, withLease } from "./leases.ts";
import type { Reader } from "./reader.ts";

const versionsPerPage = 25;
const lookupsPerPage = 100_000n;
const textCharactersMax = 2_000_000;
const rawBytesMax = 64 << 10;
const diffLinesMax = 5_000;

export async function readKeyState(reader: Reader, key: ByteString): Promise<KeyState> {
  const kv = (await reader.range(withLease(key))).kvs.at(0);
  const state = { name: nameOf(key), isStale: reader.isStale };
  if (kv === undefined) return state;
  const current = {
    createRevision: Number(kv.createRevision),
    modRevision: Number(kv.modRevision),
    version: Number(kv.version),
  };
  if (kv.lease === 0n) return { ...state, current };
  // Only the leader knows the remaining time.
  const lease = reader.isStale ? undefined : await readLease(reader, kv.lease);
  return { ...state, current: { ...current, leaseId: hex16(kv.lease), lease } };
}

export async function readValue(
  reader: Reader,
  { key, revision, isRaw, ...options }: { key: ByteString; revision: number; isRaw: boolean } & ViewOptions,
): Promise<Value> {
  const stored = await existingVersion(reader, key, revision);
  const view = viewValue(stored, options);
  const { format, label, kind, isMasked, problem, raw, size } = view;
  const text = isRaw ? (raw === undefined ? "" : hexDump(raw.subarray(0, rawBytesMax))) : view.text;
  return {
    label: terminalText(label),
    syntax: isRaw ? "plain" : kind === undefined ? (format === "json" ? "json" : "plain") : "yaml",
    text: terminalText(text.slice(0, textCharactersMax).replaceAll("\r\n", "\n")),
    isTruncated: isRaw ? raw !== undefined && size > rawBytesMax : text.length > textCharactersMax,
    isKubernetes: kind !== undefined,
    isMasked,
    isEditable: isEditable(view, stored),
    isEncrypted: format === "encrypted",
    problem: problem && terminalText(problem),
  };
}

/** The value as the editor shows it. @throws {ApiError} when it cannot be edited, or is masked. */
export async function readDraft(
  reader: Reader,
  { key, revision, ...options }: { key: ByteString; revision: number } & ViewOptions,
): Promise<Draft> {
  const stored = await existingVersion(reader, key, revision);
  const view = viewValue(stored, options);
  if (!isEditable(view, stored)) throw new ApiError("invalid", "This value can be edited only through the API server.");
  if (view.raw === undefined) throw new ApiError("invalid", "Reveal the value before editing it.");
  return draftOf(view.raw);
}

function isEditable({ format, isCompressed }: ValueView, { value }: StoredValue): boolean {
  // The format is that of the decrypted value, if there is one.
  if (encryptionOf(value) !== undefined) return false;
  return !isCompressed && (format === "text" || format === "json" || format === "binary");
}

/** A text area turns every line ending into LF and cannot hold invalid UTF-8. The encoding restores the other bytes. */
function draftOf(raw: Uint8Array): Draft {
  const bytes = asBuffer(raw);
  const text = bytes.toString().replaceAll("\r\n", "\n");
  const encoding = (["text", "text-crlf"] as const).find((each) =>
    bytes.equals(bytesOfDraft({ encoding: each, text })),
  );
  if (encoding !== undefined && !/[\0\r]/.test(text)) return { encoding, text };
  return { encoding: "base64", text: bytes.toString("base64") };
}

/** @throws {ApiError} for invalid base64 or unpaired surrogates. */
export function bytesOfDraft({ encoding, text }: Draft): Uint8Array {
  if (encoding !== "base64") {
    if (/\p{Surrogate}/u.test(text)) throw new ApiError("invalid", "The value is not valid Unicode.");
    return Buffer.from(encoding === "text-crlf" ? text.replaceAll("\n", "\r\n") : text);
  }
  const digits = text.replaceAll(/\s/g, "");
  const bytes = Buffer.from(digits, "base64");
  if (bytes.toString("base64") !== digits) throw new ApiError("invalid", "The value is not valid base64.");
  return bytes;
}

/** @param before - only revisions below it; 0 for the newest versions. */
export async function readHistory(reader: Reader, key: ByteString, before: number): Promise<History> {
  const page = { limit: versionsPerPage, lookupsMax: lookupsPerPage, before: BigInt(before) || undefined };
  const { versions, more, next, compactRevision } = await readKeyHistory(reader.client, toBytes(key), {
    ...page,
    ...reader.options,
  });
  return {
    versions: versions.map(({ revision, kv }) => ({
      revision: Number(revision),
      version: Number(kv?.version ?? 0),
      bytes: kv?.value.length ?? 0,
    })),
    hasMore: more,
    unsearchedBefore: next === undefined ? undefined : Number(next),
    compactRevision: Number(compactRevision),
  };
}

/** The diff between the version written at `revision` and the previous version. */
export async function readDiff(
  reader: Reader,
  { key, revision, ...options }: { key: ByteString; revision: number } & ViewOptions,
): Promise<Diff & { isPreviousCompacted: boolean }> {
  const { before, after } = await changeAt(reader, key, BigInt(revision));
  return { ...diffOf(before, after, options), isPreviousCompacted: before === undefined && after?.version !== 1n };
}

export function diffOf(before: StoredValue | undefined, after: StoredValue | undefined, options: ViewOptions): Diff {
  const hunks: DiffHunk[] = [];
  let linesLeft = diffLinesMax;
  for (const hunk of diffValues(before, after, options)) {
    const lines = hunk.lines.slice(0, Math.max(0, linesLeft));
    linesLeft -= hunk.lines.length;
    if (lines.length === 0) break;
    hunks.push({ ...hunk, lines: lines.map((line) => ({ ...line, text: terminalText(line.text) })) });
  }
  const isMasked = [before, after].some((side) => side !== undefined && viewValue(side, options).isMasked);
  const summary = hunks.length === 0 ? withoutLines(before, after, options) : undefined;
  return { hunks, summary, isMasked, isTruncated: linesLeft < 0 };
}

function withoutLines(before: StoredValue | undefined, after: StoredValue | undefined, options: ViewOptions): string {
  if (before === undefined || after === undefined) return "The value is empty.";
  if (equalBytes(before.value, after.value)) return "The value is unchanged.";
  return diffValues(before, after, { ...options, showManagedFields: true }).length > 0
    ? "Only the managed fields differ."
    : "The stored bytes differ, but they decode to the same value.";
}

/** The value that was written at `revision`. @throws {ApiError} */
export async function existingVersion(reader: Reader, key: ByteString, revision: number): Promise<KeyValue> {
  // Unlike the history, the current value is also readable without a quorum.
  const current = (await reader.range({ key: toBytes(key) })).kvs.at(0);
  if (current?.modRevision === BigInt(revision)) return current;
  const { after: kv } = await changeAt(reader, key, BigInt(revision));
  if (kv === undefined) throw new ApiError("not-found", `The key was deleted at revision ${revision}.`);
  return kv;
}

/** The key before and after `revision`; undefined where it is absent or compacted. @throws {ApiError} if it did not change. */
async function changeAt(
  { client, options }: Reader,
  id: ByteString,
  revision: bigint,
): Promise<Record<"before" | "after", KeyValue | undefined>> {
  const key = toBytes(id);
  const history = await ClusterHistory.open(client, key, options.timeoutMs);
  const { oldest, newest, compactRevision } = history;
  if (revision <= newest) {
    // A compaction keeps the version that was current at its revision, however old that version is.
    const after = await valueAt(history, key, revision > oldest ? revision : oldest);
    const before = revision > oldest ? await valueAt(history, key, revision - 1n) : undefined;
    if (after === undefined ? before !== undefined : after.modRevision === revision) return { before, after };
  }
  if (revision < compactRevision)
    throw new ApiError("compacted", `Revision ${revision} of the key has been compacted.`);
  throw new ApiError("not-found", `The key was not written at revision ${revision}.`);
}
