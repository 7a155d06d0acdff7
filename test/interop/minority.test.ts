/** A quorate member without a quorum responds as an upstream member does. */
import { describe, expect, test } from "vitest";
import { observeMinority } from "../support/minority.ts";
import { goEtcd, requireGoEtcd, titleFor } from "./go-etcd.ts";

describe.skipIf(goEtcd("3.6") === undefined)(titleFor("3.6", "the minority side"), () => {
  test("probes and clients get the same responses from quorate and upstream", async () => {
    const { etcd } = requireGoEtcd("3.6");
    const upstream = await observeMinority([etcd, etcd, etcd]);
    expect(await observeMinority([undefined, undefined, undefined])).toEqual(upstream);
  });
});
