import { expect, test } from "vitest";
import { ManualClock } from "../../test/support/manual-clock.ts";
import { Input, InputBudget } from "./input.ts";

/** Time passes while requests are handled. */
class WorkingClock extends ManualClock {
  workedMs = 0;
  override monotonic(): number {
    return super.monotonic() + this.workedMs;
  }
}

test.each([
  [0, 4096],
  [1, 64],
])(
  "requests that take %i ms each: %i are handled in the first iteration, and the rest later",
  (requestMs, inFirstIteration) => {
    const clock = new WorkingClock();
    const source = { pause: () => undefined, resume: () => undefined };
    let handled = 0;
    const input: Input = new Input(source, clock, new InputBudget(clock), (chunk) => {
      let count = 0;
      for (; count < chunk.length && !input.mustWait; count++) {
        clock.workedMs += requestMs;
        input.spend(1);
      }
      handled += count;
      return count;
    });
    input.receive(new Uint8Array(5000));
    expect(handled).toBe(inFirstIteration);
    clock.advance(0);
    expect(handled).toBe(5000);
  },
);
