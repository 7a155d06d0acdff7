/** The members of a request's record, after those that identify its client. docs/reference/audit-log.md lists them. */
import { codeName } from "../wire/errors.ts";
import type { AuditedMethod } from "./methods.ts";
import type { Outcome } from "./outcome.ts";
import { Pool } from "./queue.ts";
import { ascii, quoted, type RecordBuffer, textBytesMax } from "./record-buffer.ts";
import type { AuditClass } from "./rules.ts";
import type { Subject } from "./subject.ts";
import { isWrite, type KeyAccess, type KeyDetails } from "./txn-keys.ts";

/** No further key is added once the list has this size. */
const keyListBytesMax = 32 * 1024;
/** The reads of a write have their own limit, so that they cannot displace the written keys. */
const readListBytesMax = 8 * 1024;
/** For a request that had no effect, which costs its client little. */
const rejectedKeyListBytesMax = 1024;

const revisionName = ascii(',"revision":');
/** Every write of Kubernetes. */
const txnSuccess = ascii(actionJson("Txn", "write", "success"));

export function poolOf(auditClass: AuditClass, outcome: Outcome): Pool {
  if (outcome === "denied") return Pool.denials;
  if (auditClass !== "admin" && auditClass !== "snapshot" && auditClass !== "auth") return Pool.routine;
  // Anyone can send an invalid request.
  return outcome === "failure" ? Pool.denials : Pool.administration;
}

export function actionJson(method: string, auditClass: AuditClass, outcome: Outcome): string {
  return `,"method":"${method}","class":"${outcome === "denied" ? "denied" : auditClass}","outcome":"${outcome}"`;
}

export function writeAction(buffer: RecordBuffer, method: string, auditClass: AuditClass, outcome: Outcome): void {
  if (method === "Txn" && auditClass === "write" && outcome === "success") buffer.append(txnSuccess);
  else buffer.text(actionJson(method, auditClass, outcome));
}

export function errorJson(code: number, message: string): string {
  return `,"code":"${codeName(code)}","error":${quoted(message)}`;
}

/** What precedes the key in the record of a successful request for one key or range; see {@link writeOnlyKey}. */
export function successFragment({ name, auditClass, operation }: AuditedMethod): Uint8Array {
  return ascii(`${actionJson(name, auditClass, "success")},"keys":[{"op":"${operation}","key":"`);
}

export function writeOnlyKey(buffer: RecordBuffer, fragment: Uint8Array, range: KeyDetails): void {
  buffer.append(fragment);
  writeRange(buffer, range);
  buffer.text("}]");
}

/** @param taken - the branch that a transaction took; if undefined, the keys of both are listed with their branch. */
export function writeKeys(buffer: RecordBuffer, subject: Subject, outcome: Outcome, taken: KeyAccess["branch"]): void {
  const isRejected = outcome === "failure" || outcome === "denied";
  const readBytesMax = subject.keys.some(isWrite) ? readListBytesMax : keyListBytesMax;
  const left = isRejected ? [rejectedKeyListBytesMax / 2, rejectedKeyListBytesMax] : [readBytesMax, keyListBytesMax];
  let { isTruncated } = subject;
  let count = 0;
  for (const access of subject.keys) {
    const { operation, branch, isNested } = access;
    if (taken !== undefined && branch !== undefined && branch !== taken) continue;
    const [kind, start] = [Number(isWrite(access)), buffer.length];
    if (left[kind] <= 0) {
      isTruncated = true;
      continue;
    }
    buffer.text(count++ === 0 ? ',"keys":[{"op":"' : ',{"op":"');
    buffer.text(operation);
    buffer.text('","key":"');
    writeRange(buffer, access);
    if (taken === undefined && branch !== undefined) buffer.text(`,"branch":"${branch}"`);
    buffer.text(isNested === true ? ',"nested":true}' : "}");
    left[kind] -= buffer.length - start;
  }
  if (count > 0) buffer.text("]");
  if (isTruncated) buffer.text(',"truncated":true');
  if (taken !== undefined) buffer.text(taken === "success" ? ',"branch":"success"' : ',"branch":"failure"');
}

export function writeRevision(buffer: RecordBuffer, revision: number): void {
  if (revision <= 0) return;
  buffer.append(revisionName);
  buffer.integer(revision);
}

function writeRange(buffer: RecordBuffer, range: KeyDetails): void {
  const { key, rangeEnd, lease = 0n, prevKv, revision = 0, keysOnly, countOnly } = range;
  buffer.escaped(key, textBytesMax);
  if (rangeEnd !== undefined && rangeEnd.length > 0) {
    buffer.text('","end":"');
    buffer.escaped(rangeEnd, textBytesMax);
  }
  buffer.text('"');
  if (lease !== 0n) buffer.text(`,"lease":"${BigInt.asUintN(64, lease).toString(16)}"`);
  if (prevKv === true) buffer.text(',"prev_kv":true');
  if (revision > 0) buffer.text(`,"at":${revision}`);
  if (keysOnly === true) buffer.text(',"keys_only":true');
  if (countOnly === true) buffer.text(',"count_only":true');
}
