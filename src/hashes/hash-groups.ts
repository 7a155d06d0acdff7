/** Hashes are comparable only if they have the same revision and the same compact revision. */
import type { RevisionHash } from "../peer/handlers.ts";
import type { ClientTarget } from "./client-target.ts";
import type { HashResponse } from "./collector.ts";

/** Comparable hashes of at least two members. */
export interface HashGroup {
  readonly revision: number;
  /** A compaction computed them, so they do not show corruption that happened since. */
  readonly isCached: boolean;
  readonly responses: readonly { readonly target: ClientTarget; readonly hash: RevisionHash }[];
}

export function comparableGroups(
  responses: readonly HashResponse<ClientTarget>[],
  origin: Omit<HashGroup, "responses">,
): HashGroup[] {
  const groups = new Map<number, HashGroup["responses"]>();
  for (const { target, hash } of responses)
    if (hash) groups.set(hash.compactRevision, [...(groups.get(hash.compactRevision) ?? []), { target, hash }]);
  return [...groups.values()].filter(({ length }) => length > 1).map((each) => ({ ...origin, responses: each }));
}

export function differs({ responses }: Pick<HashGroup, "responses">): boolean {
  return responses.some(({ hash }) => hash.hash !== responses[0].hash.hash);
}

export function hashIn({ responses }: HashGroup, member: ClientTarget): RevisionHash | undefined {
  return responses.find(({ target }) => target === member)?.hash;
}
