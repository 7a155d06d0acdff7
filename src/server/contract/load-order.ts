/** The orders in which a member and its clients rank load rows. */
import type { Totals } from "../../wire/gen/quoratepb/statistics.ts";

export const loadOrders = {
  time: ({ timeMs }) => timeMs,
  requests: ({ requests }) => requests,
  bytes: ({ receivedBytes, sentBytes }) => receivedBytes + sentBytes,
  errors: ({ errors }) => errors,
} as const satisfies Record<string, (totals: Totals) => number>;

export function isLoadOrder(name: string): name is keyof typeof loadOrders {
  return Object.hasOwn(loadOrders, name);
}

/** Sorts the heaviest first. Streams have no time, so bytes break ties. */
export function compareLoad(order: keyof typeof loadOrders, a: Totals, b: Totals): number {
  return loadOrders[order](b) - loadOrders[order](a) || loadOrders.bytes(b) - loadOrders.bytes(a);
}
