import { expect, test } from "vitest";
import { CompactedError, RestoredError } from "./errors.ts";
import type { WatchEvent } from "./types.ts";
import { WatchCursor } from "./watch-cursor.ts";

function response(
  revisions: number[],
  fragment = false,
  revision = 100,
): Parameters<WatchCursor<string>["advance"]>[0] {
  return { events: revisions.map((modRevision) => ({ modRevision }) as WatchEvent), fragment, revision };
}

const revisionsOf = (events: WatchEvent[]): number[] => events.map(({ modRevision }) => modRevision);

test("holds back the last revision of a fragment, and restarts at it", () => {
  const cursor = new WatchCursor<string>(2);
  expect(revisionsOf(cursor.advance(response([2, 3, 4], true)))).toEqual([2, 3]);
  expect(cursor.advance(response([4, 4], true))).toEqual([]);
  expect(cursor.restart()).toBe(4);
  expect(cursor.advance(response([4, 4], true))).toEqual([]);
  expect(revisionsOf(cursor.advance(response([4, 4, 5])))).toEqual([4, 4, 4, 4, 5]);
  expect(cursor.restart()).toBe(6);
});

test("trusts a progress notification only when another follows it", () => {
  const cursor = new WatchCursor<string>(2);
  cursor.advance(response([], false, 50));
  expect(revisionsOf(cursor.advance(response([7])))).toEqual([7]);
  cursor.advance(response([], false, 60));
  expect(cursor.restart()).toBe(8);
  for (const revision of [60, 70]) cursor.advance(response([], false, revision));
  expect(cursor.nextRevision).toBe(61);
});

test("progress of a lagging member does not move it back", () => {
  const cursor = new WatchCursor<string>(20);
  for (const revision of [5, 6]) cursor.advance(response([], false, revision));
  expect(cursor.restart()).toBe(20);
});

function quietUntil(revision: number): WatchCursor<string> {
  const cursor = new WatchCursor<string>(8);
  for (let count = 0; count < 2; count++) cursor.advance(response([], false, revision));
  return cursor;
}

test("reads the latest quiet revisions again, and rejects an event in them", () => {
  expect(quietUntil(50_000).restart()).toBe(40_001);
  const cursor = quietUntil(60);
  expect(cursor.restart()).toBe(8);
  expect(() => cursor.advance(response([60, 61]))).toThrow(RestoredError);
});

test("survives the compaction of quiet revisions only", () => {
  const cursor = quietUntil(60);
  cursor.compacted(61);
  expect(cursor.restart()).toBe(61);
  expect(() => cursor.compacted(61)).toThrow(CompactedError);
  expect(() => quietUntil(60).compacted(62)).toThrow(CompactedError);
});
