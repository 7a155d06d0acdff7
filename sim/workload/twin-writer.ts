/** A client that sends similar requests to the first two members at the same moment, so that colliding request IDs are pending together. */
import type { Request } from "../history/history.ts";
import type { KvClientParts } from "./kv-client.ts";

const pauseMsMax = 200;

export async function writeTwins({ id, random, connect, sleep, isOver }: KvClientParts): Promise<void> {
  for (let round = 1; !isOver(); round++) {
    const kind = random.below(4);
    const requestOf = (position: number): Request => {
      const put = { kind: "put", key: `twin-${position}`, value: `c${id}-${round}-${position}` } as const;
      if (kind === 0) return put;
      // Both members propose the same bytes, and only one of the requests deletes anything.
      if (kind === 1) return { kind: "delete", key: "twin-0", end: "twin-2" };
      if (kind === 2) return { kind: "range", key: "twin-0", end: "twin-2" };
      return { kind: "txn", compare: [], success: [put], failure: [] };
    };
    await Promise.all([0, 1].map((position) => connect(position).perform(requestOf(position))));
    await sleep(random.float() * pauseMsMax);
  }
}
