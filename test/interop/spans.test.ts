/** quorate and upstream export the same spans. */
import { expect, test } from "vitest";
import { callEach, isCall, comparableSpans, spansOf, streamRange, useStreams } from "../process/traced-calls.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

test.skipIf(upstreamEtcd("3.6") === undefined || upstreamEtcd("3.7") === undefined)(
  titleFor("3.7", "all spans match in a 3.7 cluster, and the spans of calls match 3.6 otherwise"),
  async () => {
    const [etcd36, etcd37] = [requireUpstreamEtcd("3.6").etcd, requireUpstreamEtcd("3.7").etcd];
    for (const drive of [callEach, useStreams]) {
      const [quorate36, upstream36] = [
        comparableSpans(await spansOf(drive)),
        comparableSpans(await spansOf(drive, etcd36)),
      ];
      expect(quorate36.filter(isCall)).toEqual(upstream36);
      const quorate37 = comparableSpans(await spansOf(drive, undefined, "--quorate-etcd-version=3.7"));
      expect(quorate37).toEqual(comparableSpans(await spansOf(drive, etcd37)));
      expect(quorate36.filter((span) => !isCall(span))).toEqual(quorate37.filter((span) => !isCall(span)));
    }
    const streamed = comparableSpans(await spansOf(streamRange, undefined, "--quorate-etcd-version=3.7"));
    expect(streamed).toEqual(comparableSpans(await spansOf(streamRange, etcd37)));
    expect(streamed).toHaveLength(2);
  },
);
