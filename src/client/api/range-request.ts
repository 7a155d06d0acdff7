import type { RangeRequest } from "../../wire/hot/types.ts";
import type { KeyRange } from "./arguments.ts";

export type RangeFields = Partial<
  Pick<RangeRequest, "limit" | "revision" | "sortOrder" | "sortTarget" | "serializable" | "keysOnly" | "countOnly">
>;

export function rangeRequest({ key, rangeEnd }: KeyRange, fields: RangeFields = {}): RangeRequest {
  return {
    key,
    rangeEnd,
    limit: fields.limit ?? 0,
    revision: fields.revision ?? 0,
    sortOrder: fields.sortOrder ?? 0,
    sortTarget: fields.sortTarget ?? 0,
    serializable: fields.serializable ?? false,
    keysOnly: fields.keysOnly ?? false,
    countOnly: fields.countOnly ?? false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
  };
}
