/** A quorate member without a quorum responds as an upstream member does. */
import { describe, expect, test } from "vitest";
import { observeMinority } from "../support/minority.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "the minority side"), () => {
  test("probes and clients get the same responses from quorate and upstream", async () => {
    const { etcd } = requireUpstreamEtcd("3.6");
    const upstream = await observeMinority([etcd, etcd, etcd]);
    expect(await observeMinority([undefined, undefined, undefined])).toEqual(upstream);
  });
});
