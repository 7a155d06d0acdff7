/** Listing alarms goes through Raft. A status carries them too, as `memberID:123 alarm:NOSPACE`, and needs no quorum. */
import { printableText } from "../../base/printable-text.ts";
import { formatId } from "../../membership/member.ts";
import type { StatusResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { Metrics } from "../../base/metrics-reader.ts";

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

export function alarmsOf({
  status,
  metrics,
}: {
  readonly status?: StatusResponse | undefined;
  readonly metrics: Metrics | undefined;
}): RaisedAlarm[] {
  if (status !== undefined) return alarmsIn(status);
  const raised = metrics?.samples("etcd_debugging_server_alarms").filter(({ value }) => value > 0) ?? [];
  return raised.map(({ labels }) => ({
    memberId: (labels["server_id"] ?? "").replace(/[^\da-f]/g, "") || "0",
    type: printableText(labels["alarm_type"] ?? ""),
  }));
}
