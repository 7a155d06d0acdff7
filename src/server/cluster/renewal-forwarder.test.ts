import { expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import type { PeerClient } from "../../peer/client.ts";
import { RenewalForwarder } from "./renewal-forwarder.ts";

test("renewals that an upstream leader holds do not delay those of another stream", async () => {
  const clock = new ManualClock();
  let held = 0;
  const client: Pick<PeerClient, "renewLease" | "renewLeases"> = {
    renewLeases: () => Promise.resolve(undefined),
    renewLease: (_url, id) => (id > 100n ? Promise.resolve(60) : new Promise(() => void held++)),
  };
  const forwarder = new RenewalForwarder({ client: client as PeerClient, clock, timeoutMs: 7_000 }, "http://leader");
  const [expired, healthy] = [{}, {}];
  const ttls: number[] = [];
  for (let id = 1n; id <= 103n; id++)
    void forwarder.renew(id, id > 100n ? healthy : expired).then((ttl) => ttls.push(ttl));
  await clock.settle();
  expect([held, ttls]).toEqual([33, [60, 60, 60]]);
});
