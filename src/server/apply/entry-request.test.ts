import { describe, expect, test } from "vitest";
import { InvariantError } from "../../base/assert.ts";
import { runToCompletion, WorkMeter } from "../../base/steps.ts";
import { ServiceMember } from "../../../test/support/service-member.ts";
import { Request as OldRequest } from "../../wire/gen/etcdserverpb/etcdserver.ts";
import { decodePutRequest } from "../../wire/hot/kv-requests.ts";
import { encodeRaftRequest, type RequestKind } from "../../wire/hot/raft-request.ts";
import { WireError } from "../../wire/wire-error.ts";
import type { ApplyResult } from "../contract/apply-result.ts";
import { noCall } from "../contract/member.ts";
import { decodeEntryRequest, decodeLongEntryRequest } from "./entry-request.ts";

/** Encodings that some upstream version preserves as an unknown field, in hex. */
const unknownFields = {
  "a group": "7b08017c",
  "a group with field 0 and another end": "7b00000a017c0c",
  "deeply nested groups": "7b".repeat(200) + "7c".repeat(200),
  "a varint with excess bits": "78ffffffffffffffffff7f",
  "a length with excess bits": "7a8180808080808080807e41",
  "a tag with excess bits": "f880808080808080807e01",
  "field 2^29": "808080801001",
  "field 2^29 + 1 as a varint": "888080801009",
  "field 2^29 + 1 as bytes": "8a808080100141",
  "field 1 as a fixed32": "0d01020304",
  "field 2 as a group": "1314",
};

function field(tag: string, hex: string): string {
  const size = hex.length / 2;
  return tag + Buffer.from(size < 128 ? [size] : [(size & 127) | 128, size >> 7]).toString("hex") + hex;
}

function entryOf(kind: RequestKind, hex: string): Uint8Array {
  return encodeRaftRequest(kind, Buffer.from(hex, "hex"), { id: 1n, username: "", authRevision: 0n });
}

/** Requests with `extra` at the end of each message. */
function requests(extra: string): [RequestKind, string][] {
  const key = `0a016b${extra}`;
  const op = (tag: string, message: string): string => field("12", field(tag, message) + extra);
  const ops = `${field("0a", `1a016b${extra}`)}${op("0a", key)}${op("12", key)}${op("1a", key)}${extra}`;
  return [
    ["range", key],
    ["put", key],
    ["deleteRange", key],
    ["txn", op("22", ops) + field("12", field("22", ops)) + ops],
    ["compaction", `0805${extra}`],
    ["leaseGrant", `08051007${extra}`],
    ["leaseRevoke", `08ffffffffffffffffff01${extra}`],
    ["alarm", `0801100718ffffffffffffffffff01${extra}`],
  ];
}

describe.each(Object.entries(unknownFields))("%s", (_, extra) => {
  test("is skipped in every message of an entry", () => {
    const expected = requests("").map(([kind, hex]) => decodeEntryRequest(entryOf(kind, hex)));
    const entries = requests(extra).map(([kind, hex]) => entryOf(kind, hex));
    expect(entries.map((entry) => decodeEntryRequest(entry))).toEqual(expected);
    expect(entries.map((entry) => runToCompletion(decodeLongEntryRequest(entry, new WorkMeter())))).toEqual(expected);
  });

  test("is rejected in a client's request, whose bytes could enter the log", () => {
    expect(() => decodePutRequest(Buffer.from(`0a016b${extra}`, "hex"))).toThrow(WireError);
  });
});

test("unknown fields are skipped in auth entries, and in the options that a user's row keeps", async () => {
  const running = await ServiceMember.start();
  const { member } = running;
  const apply = (kind: RequestKind, hex: string): Promise<ApplyResult | Error | undefined> =>
    running.run(
      new Promise((resolve) =>
        member.propose(kind, Buffer.from(hex, "hex"), (error, result) => resolve(error ?? result), noCall),
      ),
    );
  for (const [at, extra] of Object.values(unknownFields).entries()) {
    const name = Buffer.from(`n${at}`).toString("hex");
    const named = field("0a", name);
    await apply("authUserAdd", named + field("1a", `0801${extra}`) + extra);
    await apply("authRoleAdd", named + extra);
    await apply("authUserGrantRole", named + field("12", name) + extra);
    await apply("authRoleGrantPermission", named + field("12", `080212016b${extra}`) + extra);
    expect(await apply("authUserGet", named + extra)).toMatchObject({ names: [`n${at}`] });
    expect(await apply("authRoleGet", named + extra)).toMatchObject({ permissions: [{ permType: 2 }] });
  }
});

test("only an entry with a method is a v2 request", () => {
  const v2Request = OldRequest.encode(
    OldRequest.create({ ID: 1n, Method: "PUT", Path: "/0/version", Val: "3.5.0" }),
  ).finish();
  expect(decodeEntryRequest(v2Request).kind).toBe("v2Request");
  expect(() => decodeEntryRequest(entryOf("put", "0a05"))).toThrow(InvariantError);
});
