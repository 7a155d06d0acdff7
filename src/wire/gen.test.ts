import { expect, test } from "vitest";
import { KeyValue } from "./gen/mvccpb/kv.ts";

test("JSON uses the field names of the .proto files, and strings for 64-bit integers", () => {
  const pair = KeyValue.create({ key: new Uint8Array([1]), createRevision: 2n ** 62n });
  expect(KeyValue.toJSON(pair)).toEqual({ key: "AQ==", create_revision: "4611686018427387904" });
});
