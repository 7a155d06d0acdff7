/** The decoders read every field of a response, except those that the public types do not have. */
import { expect, test } from "vitest";
import { missedFields } from "../../../test/support/missed-fields.ts";
import { rawKeyspace } from "./keyspace.ts";
import { decodeDelete, decodePut, decodeRange, decodeTxn, decodeWatch } from "./responses.ts";

const nested = ["responses.response_range.more", "responses.response_range.count", "responses.response_txn"];

test.each([
  ["RangeResponse", decodeRange, []],
  ["PutResponse", decodePut, []],
  ["DeleteRangeResponse", decodeDelete, []],
  ["TxnResponse", decodeTxn, nested],
  ["WatchResponse", decodeWatch, ["watch_id"]],
])("the decoder of %s reads the revision and every field of the result", (name, decode, omitted) => {
  const missed = missedFields(`etcdserverpb.${name}`, (bytes) => decode(bytes, rawKeyspace));
  expect(missed).not.toContain("header.revision");
  expect(missed.filter((field) => !field.includes("header."))).toEqual(omitted);
});
