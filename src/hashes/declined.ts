/** How a member declines to provide a hash on the peer port. Upstream etcd skips such a member. */
import { messageOf } from "../base/errors.ts";

export const declined = {
  unverified: "the database is an unverified copy",
  corrupt: "the database file is corrupt",
  learner: "a learner takes no part in corruption checks",
} as const;

export function isDeclined(error: unknown, reason: keyof typeof declined): boolean {
  return error !== undefined && messageOf(error).includes(declined[reason]);
}
