/** What a request is about: the part of it that is kept until its record is written. */
import { prefixEnd } from "../base/bytes.ts";
import { methodTypes } from "../wire/gen/schema.ts";
import { messageType } from "../wire/message-type.ts";
import { type MessageFields, readFields } from "./message-fields.ts";
import type { AuditedMethod, Operation } from "./methods.ts";
import type { AuditClass, KeyRange, Selector } from "./rules.ts";
import { isWrite, type KeyAccess, TxnKeys } from "./txn-keys.ts";

export interface Subject {
  readonly auditClass: AuditClass;
  readonly keys: readonly KeyAccess[];
  /** The request may have further keys. */
  readonly isTruncated: boolean;
  readonly fields: MessageFields | undefined;
}

const allKeys: KeyRange = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

/** @param bytes - borrowed. */
export function subjectOf({ path, name, auditClass, operation }: AuditedMethod, bytes: Uint8Array): Subject {
  if (name === "Txn") return txnSubject(bytes, true);
  const fields = path in methodTypes ? readFields(messageType(methodTypes[path][0]), bytes) : undefined;
  const isTruncated = path in methodTypes && fields === undefined;
  const listsAlarms = name === "Alarm" && fields?.get("action") === '"GET"';
  const keys = operation === undefined || fields === undefined ? [] : takeKey(operation, fields);
  return { auditClass: listsAlarms ? "status" : auditClass, keys, isTruncated, fields };
}

export function txnSubject(bytes: Uint8Array, isBorrowed: boolean): Subject {
  const { keys, isTruncated } = new TxnKeys(bytes, isBorrowed);
  return { auditClass: isTruncated || keys.some(isWrite) ? "write" : "read", keys, isTruncated, fields: undefined };
}

/** Whether the rules select any key of the request. Compares, ranges and `prev_kv` count as reads. */
export function isSelected(selector: Selector, method: string, subject: Subject, isDenied: boolean): boolean {
  const { keys, isTruncated } = subject;
  const auditClass = isDenied ? "denied" : subject.auditClass;
  const readClass = method === "Txn" && !isDenied ? "read" : auditClass;
  if (isTruncated) return selector.selects(auditClass, method, allKeys) || selector.selects(readClass, method, allKeys);
  if (keys.length === 0) return selector.selects(auditClass, method, undefined);
  return keys.some(
    (access) =>
      selector.selects(isWrite(access) ? auditClass : readClass, method, access) ||
      (access.prevKv === true && selector.selects("read", method, access)),
  );
}

/** Moves the request's key out of `fields`. A lock or an election that is given by name uses the keys below `name/`. */
function takeKey(operation: Operation, fields: MessageFields): KeyAccess[] {
  const [key, rangeEnd, name] = ["key", "range_end", "name"].map((each) => fields.get(each) as Uint8Array | undefined);
  const prevKv = fields.get("prev_kv") === "true";
  for (const field of ["key", "range_end", "prev_kv"]) fields.delete(field);
  if (key !== undefined) return [{ operation, key, prevKv, ...(rangeEnd === undefined ? {} : { rangeEnd }) }];
  if (operation !== "lock" && operation !== "election") return [];
  // An empty name is valid, and covers every key below "/".
  const prefix = Buffer.concat([name ?? new Uint8Array(), Buffer.from("/")]);
  return [{ operation, key: prefix, rangeEnd: prefixEnd(prefix) }];
}
