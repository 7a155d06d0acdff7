import { expect, test } from "vitest";
import { InvariantError } from "../../base/assert.ts";
import { CorruptionError } from "../../base/corruption.ts";
import { DiskError } from "../../platform/disk.ts";
import { LogMismatchError } from "../../raft/errors.ts";
import { MemberLookupError, MismatchedDataError, StartError } from "../../server/contract/start-error.ts";
import { startupError, runtimeError } from "./fatal-errors.ts";

test.each([
  [new CorruptionError({ path: "/data/member/snap/db" }, "invalid database"), "the data of this member cannot be used"],
  [new MismatchedDataError("the database is older than the log"), "the data of this member cannot be used"],
  [new StartError("couldn't find local name"), "failed to start etcd"],
  [new DiskError("EACCES", "/data/member/snap/db", "permission denied"), "failed to start etcd"],
  [new MemberLookupError("error querying DNS SRV records"), "discovery failed"],
])("why a member does not start: %s", (error, message) => {
  expect(startupError(error).message).toContain(message);
});

test.each([
  [new LogMismatchError("tocommit(50) is out of range"), "its log is not the one", "is an older copy"],
  [new CorruptionError({ path: "/data/member/snap/db" }, "page 7"), "its data is corrupt", undefined],
  [new DiskError("ENOSPC", "/data", "no space left"), "could not be kept", "free space"],
  [new DiskError("EIO", "/data", "input/output error"), "could not be kept", undefined],
  [new StartError("invalid downgrade"), "cannot apply a committed entry", undefined],
  [new InvariantError("no voter"), "please report it", undefined],
])("why a member stops: %s", (error, message, advice) => {
  const { message: said, fields } = runtimeError(error);
  expect(said).toContain(message);
  expect(fields.advice ?? "").toContain(advice ?? "");
  expect(fields.advice === undefined).toBe(advice === undefined);
});
