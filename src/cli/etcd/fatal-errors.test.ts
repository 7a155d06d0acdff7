import { expect, test } from "vitest";
import { InvariantError } from "../../base/assert.ts";
import { CorruptionError } from "../../base/corruption.ts";
import { DiskError } from "../../platform/disk.ts";
import { LogMismatchError } from "../../raft/errors.ts";
import { MemberLookupError, MismatchedDataError, StartError } from "../../server/contract/start-error.ts";
import { runtimeError, startupError, uncaughtError } from "./fatal-errors.ts";

test.each([
  [new CorruptionError({ path: "/data/member/snap/db" }, "invalid database"), "the data of this member cannot be used"],
  [new MismatchedDataError("the database is older than the log"), "the data of this member cannot be used"],
  [new StartError("couldn't find local name"), "failed to start etcd"],
  [new DiskError("EACCES", "/data/member/snap/db", "permission denied"), "failed to start etcd"],
  [new MemberLookupError("error querying DNS SRV records"), "discovery failed"],
])("a failed start is described by its cause: %s", (error, message) => {
  expect(startupError(error).message).toContain(message);
});

const diskFull = new DiskError("ENOSPC", "/data", "no space left");
const wrappedDiskFull = new Error("commit failed", { cause: new Error("write failed", { cause: diskFull }) });

test.each([
  [new LogMismatchError("tocommit(50) is out of range"), "the Raft log lacks entries", "is an older copy"],
  [new CorruptionError({ path: "/data/member/snap/db" }, "page 7"), "its data is corrupt", undefined],
  [diskFull, "failed to persist data", "free space"],
  [wrappedDiskFull, "failed to persist data", "free space"],
  [new DiskError("EIO", "/data", "input/output error"), "failed to persist data", undefined],
  [new StartError("invalid downgrade"), "cannot apply a committed entry", undefined],
])("a fatal error is described by its cause, without a stack trace: %s", (error, reason, advice) => {
  const { message, fields } = runtimeError(error);
  expect(message).toContain(reason);
  expect(fields).toEqual({ error, advice: advice && expect.stringContaining(advice) });
});

const ownCause = new Error("its own cause");
ownCause.cause = ownCause;

test.each([new InvariantError("no voter"), new TypeError("x is not a function"), ownCause])(
  "any other fatal error is an internal error with a stack trace: %s",
  (error) => {
    expect(runtimeError(error)).toEqual({
      message: "the member stops: internal error, please report it in the project's issue tracker",
      fields: { error, stacktrace: expect.stringContaining("fatal-errors.test.ts") },
    });
  },
);

test.each([diskFull, wrappedDiskFull])("a disk error has no stack trace, uncaught or at startup: %s", (error) => {
  const fields = { error, advice: expect.stringContaining("free space") };
  expect(uncaughtError(error)).toEqual({ message: "disk error; stopping the member to protect its data", fields });
  expect(startupError(error)).toEqual({ message: "failed to start etcd", fields });
});

test("any other uncaught error is an internal error with a stack trace", () => {
  const error = new TypeError("x is not a function");
  expect(uncaughtError(error)).toEqual({
    message: expect.stringMatching(/^internal error; .* the project's issue tracker$/),
    fields: { error, stacktrace: expect.stringContaining("fatal-errors.test.ts") },
  });
});
