/** Listing alarms goes through Raft. A status carries them too, as `memberID:123 alarm:NOSPACE`, and needs no quorum. */
import { formatId } from "../../membership/member.ts";
import type { StatusResponse } from "../../wire/gen/etcdserverpb/rpc.ts";

export interface RaisedAlarm {
  /** Hexadecimal; 0 if the alarm names no member. */
  readonly memberId: string;
  readonly type: string;
}

export function alarmsIn({ errors }: Pick<StatusResponse, "errors">): RaisedAlarm[] {
  return errors.flatMap((error) => {
    const [, id = "0", type] = /(?:memberID:\s*(\d+)\s+)?alarm:\s*(\w+)/.exec(error) ?? [];
    return type === undefined ? [] : [{ memberId: formatId(BigInt(id)), type }];
  });
}
