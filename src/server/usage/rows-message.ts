/** Converts usage to its protobuf message. */
import type { Usage } from "../../mvcc/usage/usage.ts";
import type { Rows } from "../../wire/gen/quoratepb/space.ts";

export function rowsOf({ keys, liveBytes, historyRows, historyBytes }: Usage): Rows {
  return {
    keys: BigInt(keys),
    liveBytes: BigInt(liveBytes),
    historyRows: BigInt(historyRows),
    historyBytes: BigInt(historyBytes),
  };
}
