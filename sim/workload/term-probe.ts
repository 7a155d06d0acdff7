/** A client that reads twice from a member's local state, to see whether the header's term is ahead of that state. */
import type { KvClientParts } from "./kv-client.ts";

const pauseMsMax = 300;
const read = { kind: "range", key: "key-0", isSerializable: true } as const;

export async function probeTerms({ random, connect, sleep, isOver }: KvClientParts): Promise<void> {
  while (!isOver()) {
    const client = connect(random.below(1_000));
    // Not awaited, so that an unavailable member does not delay the reads from the others.
    void client.perform(read).then((outcome) => (outcome.kind === "ok" ? client.perform(read) : outcome));
    await sleep(random.float() * pauseMsMax);
  }
}
