import { describe, expect, test } from "vitest";
import { Metrics } from "../../base/metrics-reader.ts";
import type { Observation } from "./observation.ts";
import { Timeline } from "./timeline.ts";

/** Times are in seconds. */
interface Run {
  /** Of members 1 and 2. */
  readonly starts: readonly number[];
  /** Member 1 has won each, and both members have recorded those since their start. */
  readonly elections: Readonly<Record<number, number>>;
  readonly index: number;
}

describe.each([true, false])("with event logs: %s", (hasEventLog) => {
  function observation(at: number, { starts, elections, index }: Run): Observation {
    const members = starts.map((start, position) => {
      const events = Object.entries(elections)
        .filter(([, time]) => time >= start)
        .map(([term, time]) => ({
          key: `term ${term}`,
          kind: "election",
          level: "notable",
          summary: `term ${term}`,
          at: time * 1000 + position,
        }));
      const raftTerm = BigInt(Math.max(...Object.keys(elections).map(Number)));
      const indexes = { raftIndex: BigInt(index), raftAppliedIndex: BigInt(index) };
      return {
        id: `${position + 1}`,
        name: `m${position + 1}`,
        peerUrls: [],
        points: [],
        status: { header: { memberId: BigInt(position + 1) }, leader: 1n, raftTerm, ...indexes, errors: [] },
        metrics: new Metrics(`process_start_time_seconds ${start}`),
        health: hasEventLog ? { cursor: { run: start }, events } : undefined,
      };
    });
    return { at: at * 1000, isComplete: true, members } as unknown as Observation;
  }

  /** Observes each run twice, 100 s after the previous one. @returns the terms of the elections, oldest first. */
  function termsAfter(...runs: Run[]): number[] {
    const timeline = new Timeline();
    for (const [at, run] of runs.entries()) {
      for (const delay of [0, 5]) timeline.note(observation(100 * (at + 1) + delay, run));
    }
    const elections = timeline.events().filter(({ kind }) => kind === "election");
    return elections.map(({ summary }) => Number(/term (\d+)/.exec(summary)?.[1])).reverse();
  }

  const first: Run[] = [
    { starts: [0, 0], elections: { 2: 1 }, index: 10 },
    { starts: [0, 0], elections: { 2: 1, 3: 150 }, index: 20 },
  ];
  // Without an event log, the first leader has an unknown age.
  const firstTerms = hasEventLog ? [2, 3] : [3];

  test.each([5, 50])("elections after a restore to index %d are listed, although their terms recur", (index) => {
    const terms = termsAfter(
      ...first,
      { starts: [250, 250], elections: { 2: 251 }, index },
      { starts: [250, 250], elections: { 2: 251, 3: 350 }, index: index + 1 },
    );
    expect(terms).toEqual([...firstTerms, 2, 3]);
  });

  test("restarts repeat no election", () => {
    const terms = termsAfter(
      ...first,
      { starts: [0, 250], elections: { 2: 1, 3: 150 }, index: 21 },
      { starts: [350, 250], elections: { 2: 1, 3: 150, 4: 351 }, index: 22 },
    );
    expect(terms).toEqual([...firstTerms, 4]);
  });
});
