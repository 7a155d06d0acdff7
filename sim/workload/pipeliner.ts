/** A client that puts one key repeatedly over one connection, without waiting for the responses. */
import type { KvClientParts } from "./kv-client.ts";

export const pipedKeyPrefix = "piped-";
const putsMax = 40;
const pauseMsMax = 120;

export async function pipelinePuts({ id, random, connect, sleep, isOver }: KvClientParts): Promise<void> {
  for (let pipeline = 1; !isOver(); pipeline++) {
    const client = connect(random.below(1_000));
    const puts: Promise<unknown>[] = [];
    // After an error, the next put may use another connection.
    const state = { hasFailed: false };
    while (puts.length < putsMax && !state.hasFailed && !isOver()) {
      const put = { kind: "put", key: `${pipedKeyPrefix}${id}`, value: `c${id}-${pipeline}-${puts.length}` } as const;
      puts.push(client.perform(put, pipeline).then(({ kind }) => (state.hasFailed ||= kind !== "ok")));
      await sleep(random.float() * pauseMsMax);
    }
    await Promise.all(puts);
  }
}
