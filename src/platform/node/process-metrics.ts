/** Metrics of the process rather than of a member. `/metrics` exports them. */
import { exponentialBounds, Histogram } from "../../base/histogram.ts";

export const processMetrics = {
  /** In seconds, from 1 ms to 8 s. */
  eventLoopDelay: new Histogram(exponentialBounds(0.001, 2, 14)),
  droppedLogLines: 0,
  /** 0 without a limit. */
  memoryLimitBytes: 0,
};
