import { expect, test } from "vitest";
import { ManualClock } from "../../test/support/manual-clock.ts";
import { connectionPair } from "../../test/support/memory-connection.ts";
import { Url } from "../base/url.ts";
import { addressOf } from "../http1/client.ts";
import { NetworkError } from "../platform/network.ts";
import { DialPacer } from "./dial-pacer.ts";
import { handshakeRetryMs } from "./limits.ts";

/** Three concurrent dials to one peer, `afterMs` after a dial that hangs. */
function dialThrice(afterMs = handshakeRetryMs) {
  const clock = new ManualClock();
  const pacer = new DialPacer(clock);
  const attempts: { succeed(): void; fail(code: string): void }[] = [];
  const outcomes: string[] = [];
  const paced = pacer.pace(
    () =>
      new Promise((resolve, reject) => {
        attempts.push({
          succeed: () => resolve(connectionPair(clock)[0]),
          fail: (code) => reject(new NetworkError(code, code)),
        });
      }),
  );
  const dial = (text = "https://b:2380"): void => {
    const url = Url.parse(text);
    paced(url, addressOf(url), 0).then(
      () => outcomes.push("connected"),
      (error: Error) => outcomes.push(error.message),
    );
  };
  dial();
  attempts.pop();
  clock.advance(afterMs);
  for (let count = 0; count < 3; count++) dial();
  return { clock, pacer, attempts, outcomes, dial };
}

test("dials are not paced during the first interval, even after a failure", async () => {
  const { clock, attempts, dial } = dialThrice(handshakeRetryMs - 1);
  attempts[0].fail("ECONNRESET");
  await clock.settle();
  dial();
  expect(attempts).toHaveLength(4);
});

test("waiting dials proceed when the first attempt succeeds", async () => {
  const { clock, attempts, outcomes } = dialThrice();
  expect(attempts).toHaveLength(1);
  attempts[0].succeed();
  await clock.settle();
  for (const attempt of attempts.slice(1)) attempt.succeed();
  await clock.settle();
  expect(outcomes).toEqual(["connected", "connected", "connected"]);
});

test.each([
  ["ECONNRESET", "waits for the interval", 1],
  ["ECONNREFUSED", "starts immediately", 2],
])("waiting dials share %s, and the next attempt %s", async (code, _title, count) => {
  const { clock, attempts, outcomes, dial } = dialThrice();
  attempts[0].fail(code);
  await clock.settle();
  expect(outcomes).toEqual([code, code, code]);
  dial();
  expect(attempts).toHaveLength(count);
  await clock.advanceAsync(handshakeRetryMs);
  expect(attempts).toHaveLength(2);
});

test("a hanging attempt delays the same peer by one interval, and other peers not at all", async () => {
  const { clock, attempts, dial } = dialThrice();
  dial("https://c:2380");
  expect(attempts).toHaveLength(2);
  await clock.advanceAsync(handshakeRetryMs);
  expect(attempts).toHaveLength(3);
});

test("stop() rejects waiting dials", async () => {
  const { clock, pacer, attempts, outcomes } = dialThrice();
  pacer.stop();
  await clock.advanceAsync(handshakeRetryMs);
  expect([attempts.length, outcomes]).toEqual([1, ["stopped", "stopped"]]);
});
