/** The scene of `replay.test.ts` that needs three members, and waits until they count as connected. */
import { join } from "node:path";
import { expect, test } from "vitest";
import { root } from "../support/process.ts";
import { replay } from "./replay.ts";
import { readTranscript } from "./transcript.ts";

test("the gRPC responses of a three-member cluster match upstream etcd", async () => {
  const transcript = readTranscript(join(root, "test/fixtures/transcripts/grpc/cluster3.jsonl.gz"));
  expect(await replay(transcript)).toEqual([]);
});
