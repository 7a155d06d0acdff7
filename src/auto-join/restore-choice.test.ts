import { expect, test } from "vitest";
import { RestoreChoice } from "./restore-choice.ts";

test("after a snapshot without peer URLs, only the deployment that restored it restores the later state", () => {
  const writers = [{ clusterId: "a" }, { clusterId: "b", peerUrls: ["http://copy:2380"] }];
  const restoreAt = (url: string) => () =>
    new RestoreChoice([{ summaries: [], writers }], [url]).requireNoUnknownPredecessor("b", "000001");
  expect(restoreAt("http://copy:2380")).not.toThrow();
  expect(restoreAt("http://production:2380")).toThrow("cluster b at http://copy:2380 may be a rehearsal of cluster a");
  const advice: unknown = expect.stringMatching(
    /^if cluster b was a rehearsal, move .*; if it was production, .*timeline=000001$/,
  );
  expect(restoreAt("http://production:2380")).toThrow(expect.objectContaining({ advice }));
});
