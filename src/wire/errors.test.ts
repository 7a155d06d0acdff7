import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { cancelReasons, Code, codeName, EtcdError, reasons, statusText } from "./errors.ts";

/** Lines of `code<TAB>text`: every status that a client of etcd 3.6 can receive, recorded independently of the table. */
const observed = readFileSync(new URL("testdata/errors.tsv", import.meta.url), "utf8")
  .trimEnd()
  .split("\n")
  .sort();

test("the table contains exactly etcd's known statuses and quorate's own limits", () => {
  const { responseTooLarge, nameTooLong, overloaded, permissionNotReplaced, ...upstream } = reasons;
  expect(permissionNotReplaced.code).toBe(Code.FailedPrecondition);
  expect(overloaded).toEqual({ ...upstream.tooManyRequests, code: Code.Unavailable });
  expect(responseTooLarge.code).toBe(Code.ResourceExhausted);
  expect(nameTooLong.code).toBe(Code.InvalidArgument);
  const table = Object.values(upstream).map(({ code, message }) => `${code}\t${message}`);
  expect(table.sort()).toEqual(observed);
});

test("no two reasons have the same code and message", () => {
  const texts = Object.values(reasons).map(({ code, message }) => `${code} ${message}`);
  expect(new Set(texts).size).toBe(texts.length);
});

test("an EtcdError takes code and text from its reason and keeps its cause", () => {
  const cause = new Error("below");
  const error = new EtcdError("compacted", { cause });
  expect(error.code).toBe(Code.OutOfRange);
  expect(error.message).toBe("etcdserver: mvcc: required revision has been compacted");
  expect(error.cause).toBe(cause);
  expect("cause" in new EtcdError("compacted")).toBe(false);
});

test("the detail is appended to a message with a variable suffix", () => {
  expect(new EtcdError("messageTooLarge", { detail: "(3000000 vs. 2097152)" }).message).toBe(
    "grpc: received message larger than max (3000000 vs. 2097152)",
  );
});

test("a status is formatted as in grpc-go", () => {
  const { code, message } = new EtcdError("userEmpty");
  expect(statusText(code, message)).toBe("rpc error: code = InvalidArgument desc = etcdserver: user name is empty");
  expect(codeName(77)).toBe("Code(77)");
  expect(cancelReasons.compacted).toBe("etcdserver: mvcc: required revision has been compacted");
});
