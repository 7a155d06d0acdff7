/**
 * A client that relies on the space reserve as Kubernetes does. It creates objects until the quota rejects them, keeps trying,
 * then marks each object for deletion and deletes it. Neither the marks nor the renewals of its lease may be rejected for space.
 */
import { reasons } from "../../src/wire/errors.ts";
import type { Outcome, Violation } from "../history/history.ts";
import type { FillerParts } from "./filler.ts";

/** Outside the range that other clients list. */
const prefix = "zz";
const objectBytes = 16_000;
const rejectionsPerRound = 20;
const pauseMs = 60;

export interface ReserveUserParts extends FillerParts {
  /** More live data than this must not be accepted. */
  readonly liveBytesMax: number;
  readonly report: (violation: Violation) => void;
}

export async function useReserve(parts: ReserveUserParts): Promise<void> {
  const { liveBytesMax, report, id, random, connect, sleep, isOver } = parts;
  let writes = 0;
  const put = (key: string, bytes: number): Promise<Outcome> =>
    connect(random.below(1_000)).perform({ kind: "put", key, value: `c${id}-${++writes}`.padEnd(bytes, ".") });
  const putEssential = async (key: string, bytes: number): Promise<void> => {
    // A lagging member cannot classify an update of a key that it has not seen yet.
    const client = connect(random.below(1_000));
    if ((await client.perform({ kind: "range", key })).kind !== "ok") return;
    const outcome = await client.perform({ kind: "put", key, value: `c${id}-${++writes}`.padEnd(bytes, ".") });
    if (isNoSpace(outcome)) report({ checker: "space", message: `the reserve did not admit ${key}`, details: [] });
  };
  for (let round = 0; !isOver(); round++) {
    const objects: string[] = [];
    for (let rejections = 0; rejections < rejectionsPerRound && !isOver(); await sleep(pauseMs)) {
      const key = `${prefix}/objects/${round}/${objects.length}`;
      const outcome = await put(key, objectBytes);
      if (outcome.kind === "ok") objects.push(key);
      if (objects.length * objectBytes > liveBytesMax) {
        return report({ checker: "space", message: "ordinary writes have used the reserve", details: [] });
      }
      if (isNoSpace(outcome)) rejections++;
      await putEssential(`${prefix}/leases/kube-system/leader`, 100);
    }
    for (const key of objects) {
      if (isOver()) return;
      await putEssential(key, objectBytes + 20);
      await connect(random.below(1_000)).perform({ kind: "delete", key });
    }
  }
}

function isNoSpace(outcome: Outcome): boolean {
  return outcome.kind === "failed" && outcome.message.includes(reasons.noSpace.message);
}
