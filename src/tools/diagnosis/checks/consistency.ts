/** Members whose data differs. The majority may be the wrong side, so no command here removes or overwrites data. */
import type { Consistency } from "../consistency.ts";
import { nameOf, type Observation } from "../observation.ts";
import { listNames } from "../text.ts";
import type { Finding } from "../types.ts";

export interface ConsistencyOptions {
  /** Undefined if the members were not compared. */
  readonly consistency?: Consistency | undefined;
}

export const keepHistoryAdvice =
  "Stop the clients and copy every data directory. The majority is not necessarily right: members that lost their " +
  "volumes may have bootstrapped a second cluster. If the majority has the right data, replace the other members. " +
  "Otherwise stop all members and run `quorate recover` with only the directory to keep.";

/** Members that have isolated each other, or that form separate clusters under one cluster ID. */
export function checkHistories(observation: Observation, { consistency }: ConsistencyOptions): Finding[] {
  const lists = consistency?.memberLists ?? [];
  const isolations = observation.members.flatMap(({ name, metrics }) =>
    (metrics?.samples("quorate_network_isolated_peers") ?? []).map(({ labels }) => [
      name,
      nameOf(labels["Remote"] ?? "", observation),
    ]),
  );
  const members = [...new Set([...isolations.flat(), ...lists.map(({ name }) => name)])].sort();
  if (members.length === 0) return [];
  return [
    {
      check: "different-history",
      severity: "critical",
      summary: `${listNames(members)} do not share one history`,
      members,
      evidence: [
        ...isolations.map(([name, peer]) => `${name} has isolated ${peer}; its server log states the difference`),
        ...lists.map((list) => `${list.name} has a quorum among ${listNames(list.members)}`),
      ],
      advice: keepHistoryAdvice,
      commands: [],
    },
  ];
}

export function checkConsistency(_: Observation, { consistency }: ConsistencyOptions): Finding[] {
  if (consistency?.newest === undefined) return [];
  const { newest, behind, differing } = consistency;
  const involved = [...differing, ...(behind.length > 0 ? [newest, ...behind] : [])];
  if (involved.length === 0) return [];
  const members = [...new Set(involved.map(({ name }) => name))].sort();
  return [
    {
      check: "inconsistent-data",
      severity: "critical",
      summary: `The data of ${listNames(members)} is not the same`,
      members,
      evidence: [
        ...behind.map(
          ({ name, revision }) =>
            `${name} is at revision ${revision} after a linearizable read, but ${newest.name} was already at ${newest.revision}`,
        ),
        ...differing.map(({ name, revision, hash }) => `${name}: HashKV ${hash} at revision ${revision}`),
      ],
      advice: keepHistoryAdvice,
      commands: ["etcdctl endpoint status --cluster -w table", "etcdctl endpoint hashkv --cluster --rev REVISION"],
    },
  ];
}
