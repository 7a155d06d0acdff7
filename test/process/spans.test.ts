/** The spans inside streaming calls. The interoperability suite compares all spans with upstream's. */
import { expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { TypedStream } from "../support/service-member.ts";
import { callerSpan, isCall, comparableSpans, spansOf, traceId, useStreams } from "./traced-calls.ts";

test("each watch and lease renewal has a child span of its stream's span, which covers its lifetime", async () => {
  const spans = await spansOf(useStreams);
  const inner = comparableSpans(spans).filter((span) => !isCall(span));
  const watch = { progress_notify: "0", prev_kv: "0", fragment: "0", start_rev: "0", range_end: "" };
  const all = { progress_notify: "1", prev_kv: "1", fragment: "1", start_rev: "1", range_end: "" };
  expect(inner.map(({ name, parent, attributes }) => [parent, name, attributes])).toEqual([
    ["etcdserverpb.Lease/LeaseKeepAlive", "lease_renew", { id: "7" }],
    ["etcdserverpb.Lease/LeaseKeepAlive", "lease_renew", { id: "8" }],
    ["etcdserverpb.Watch/Watch", "watch", { ...watch, key: "\0" }],
    ["etcdserverpb.Watch/Watch", "watch", { ...watch, key: "a", range_end: "k" }],
    ["etcdserverpb.Watch/Watch", "watch", { ...all, key: "k" }],
  ]);
  const timesOf = (name: string, key?: string): readonly bigint[] =>
    spans.find((span) => span.name === name && (key === undefined || span.attributes["key"] === key))!.times;
  const [cancelled, uncancelled, stream] = [
    timesOf("watch", "\0"),
    timesOf("watch", "k"),
    timesOf("etcdserverpb.Watch/Watch"),
  ];
  const renewals = timesOf("etcdserverpb.Lease/LeaseKeepAlive");
  const order = [stream[0], uncancelled[0], cancelled[0], cancelled[1], renewals[1], uncancelled[1], stream[1]];
  expect(order.map((time, index) => index === 0 || time >= order[index - 1])).not.toContain(false);
});

test("streams with an unsampled trace context have no spans", async () => {
  const metadata = { traceparent: `00-${traceId}-${callerSpan}-00` };
  const spans = await spansOf(async (client) => {
    const renewals = new TypedStream(client, methods.leaseKeepAlive, { metadata });
    renewals.send({ ID: 7n });
    await renewals.next();
    renewals.stream.halfClose();
    await expect(renewals.next()).rejects.toThrow("the stream is over");
  });
  expect(spans).toEqual([]);
});
