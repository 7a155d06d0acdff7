import { expect, test } from "vitest";
import { LineQueue } from "./line-queue.ts";
import { StreamOutput } from "./stream-output.ts";

test("at exit, a fatal line bypasses a full queue and reaches a slow reader", () => {
  let received = "";
  let attempts = 0;
  const slowReader = (bytes: Uint8Array): number => {
    if (attempts++ % 2 === 0) throw Object.assign(new Error("full"), { code: "EAGAIN" });
    const accepted = Buffer.from(bytes.subarray(0, 700));
    received += accepted.toString();
    return accepted.length;
  };
  const output = new StreamOutput(slowReader, new LineQueue(() => undefined));
  const line = "x".repeat(2047);
  for (let count = 0; count < 1000; count++) output.write(`${line}\n`, "info");
  output.write("the end\n", "fatal");
  output.finish();
  const lines = received.trimEnd().split("\n");
  expect(lines.pop()).toBe("the end");
  expect(new Set(lines)).toEqual(new Set([line]));
  expect(lines.length).toBeLessThan(520);
});
