import { expect, test } from "vitest";
import { RaftInvariants, type ObservedEntry, type ObservedLog } from "./raft-invariants.ts";

const entry = (index: number, term: number, digest = index): ObservedEntry => ({ index, term, digest });
const logOf = (...terms: number[]): ObservedLog => ({
  firstIndex: 1,
  lastIndex: terms.length,
  term: (index) => terms[index - 1],
});

function messages(act: (invariants: RaftInvariants) => void): string[] {
  const invariants = new RaftInvariants();
  act(invariants);
  return invariants.violations.map(({ message }) => message);
}

test("a normal sequence of elections and commits has no violations", () => {
  expect(
    messages((raft) => {
      raft.voted(1n, 2, 1n);
      raft.voted(2n, 2, 1n);
      raft.elected(1n, 2, logOf());
      for (let node = 0; node < 3; node++) raft.appended([entry(1, 2), entry(2, 2)], undefined);
      raft.committed(1n, [entry(1, 2), entry(2, 2)], undefined);
      raft.committed(2n, [entry(1, 2)], undefined);
      raft.committed(2n, [entry(2, 2)], 1);
      raft.voted(2n, 3, 3n);
      raft.elected(3n, 3, logOf(2, 2));
    }),
  ).toEqual([]);
});

test("two leaders in one term are a violation", () => {
  expect(
    messages((raft) => {
      raft.elected(1n, 2, logOf());
      raft.elected(2n, 2, logOf());
    })[0],
  ).toContain("both lead in term 2");
});

test("two votes of a node in one term are a violation", () => {
  expect(
    messages((raft) => {
      raft.voted(1n, 2, 2n);
      raft.voted(1n, 2, 3n);
    })[0],
  ).toContain("votes for 2 and for 3");
});

test("entries that break log matching are a violation", () => {
  expect(messages((raft) => [1, 2].map((digest) => raft.appended([entry(1, 2, digest)], 0)))[0]).toContain("differ");
  expect(messages((raft) => [1, 2].map((before) => raft.appended([entry(5, 3)], before)))[0]).toContain(
    "follows entries",
  );
});

test("a leader that lacks a committed entry, or has another in its place, is a violation", () => {
  const committed = (raft: RaftInvariants): void => raft.committed(1n, [entry(1, 2), entry(2, 2)], 0);
  expect(
    messages((raft) => {
      committed(raft);
      raft.elected(2n, 3, logOf(2));
    })[0],
  ).toContain("does not have it");
  expect(
    messages((raft) => {
      committed(raft);
      raft.elected(2n, 4, logOf(2, 3));
    })[0],
  ).toContain("has an entry of term 3");
});

test.each([
  { term: 3, log: [2], missing: undefined },
  { term: 3, log: [], missing: 1 },
  { term: 5, log: [2], missing: 2 },
])(
  "a leader of term $term with log $log needs only the entries committed in earlier terms",
  ({ term, log, missing }) => {
    expect(
      messages((raft) => {
        raft.commitAdvanced(1n, { term: 2, index: 1, entryTerm: 2, matches: [2, 1, 1] });
        raft.commitAdvanced(1n, { term: 4, index: 3, entryTerm: 4, matches: [3, 1, 3] });
        raft.committed(1n, [entry(1, 2), entry(2, 2), entry(3, 4)], 0);
        raft.elected(2n, term, logOf(...log));
      }),
    ).toEqual(missing === undefined ? [] : [expect.stringContaining(`leader completeness: entry ${missing} `)]);
  },
);

test("applying a different entry at an index, skipping an index or repeating an index is a violation", () => {
  expect(
    messages((raft) => {
      raft.committed(1n, [entry(1, 2)], 0);
      raft.committed(2n, [entry(1, 3)], 0);
    })[0],
  ).toContain("at index 1");
  expect(messages((raft) => raft.committed(1n, [entry(3, 2)], 1))[0]).toContain("entry 2 is next");
  expect(messages((raft) => raft.committed(1n, [entry(1, 2)], 1))[0]).toContain("entry 2 is next");
});

test("committing an entry of an older term, or without a quorum, is a violation", () => {
  const commit = { term: 3, index: 5, entryTerm: 3, matches: [5, 5, 1] };
  expect(messages((raft) => raft.commitAdvanced(1n, commit))).toEqual([]);
  expect(messages((raft) => raft.commitAdvanced(1n, { ...commit, entryTerm: 2 }))[0]).toContain("entry 5 of term 2");
  expect(messages((raft) => raft.commitAdvanced(1n, { ...commit, matches: [5, 4, 5, 1] }))[0]).toContain(
    "2 of 4 voters",
  );
});

test("different configurations after the same entry are a violation", () => {
  const configurations = (second: string): string[] =>
    messages((raft) => {
      raft.configured(1n, 7, "voters 1 2");
      raft.configured(2n, 7, second);
    });
  expect(configurations("voters 1 2")).toEqual([]);
  expect(configurations("voters 1 2 3")[0]).toContain("after entry 7");
});

const request = (index: number, name?: string): ObservedEntry => ({ ...entry(index, 2), request: name });

test("a request at two indexes is a violation, unless the invariant is disabled", () => {
  const act = (raft: RaftInvariants): void => {
    raft.committed(1n, [request(1, "a"), request(2, "b")], undefined);
    raft.committed(2n, [request(3, "a")], 2);
  };
  expect(messages(act)).toEqual(["applied once: entries 1 and 3 hold the same request"]);
  const disabled = new RaftInvariants("applied once");
  act(disabled);
  expect(disabled.violations).toEqual([]);
});

test("empty entries, replays and uncommitted copies are not repeated requests", () => {
  expect(
    messages((raft) => {
      raft.appended([request(4, "a")], undefined);
      for (const id of [1n, 2n, 1n]) raft.committed(id, [request(1), request(2, "a"), request(3)], undefined);
    }),
  ).toEqual([]);
});

test.each([
  { restart: "no member", id: 9n, atMs: 900, isAllowed: false },
  { restart: "a voter long before", id: 3n, atMs: 600, isAllowed: false },
  { restart: "a member that did not vote", id: 4n, atMs: 900, isAllowed: false },
  { restart: "the candidate during the leader lease", id: 2n, atMs: 900, isAllowed: true },
  { restart: "a voter during the leader lease", id: 3n, atMs: 900, isAllowed: true },
])("a leader lease after a later election and a restart of $restart: allowed $isAllowed", ({ id, atMs, isAllowed }) => {
  expect(
    messages((raft) => {
      raft.elected(1n, 2, logOf());
      raft.heldLeaderLease(1n, 2, 500);
      raft.restarted(id, atMs);
      raft.voted(3n, 4, 2n);
      raft.elected(2n, 4, logOf());
      raft.heldLeaderLease(2n, 4, 1_000);
      raft.heldLeaderLease(1n, 2, 1_000);
    }),
  ).toEqual(isAllowed ? [] : ["leader lease: 1 holds a leader lease of term 2, but 2 was elected in term 4"]);
});
