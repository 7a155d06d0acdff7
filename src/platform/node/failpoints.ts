/**
 * The failpoints of this process. As in etcd's test builds, `GOFAIL_FAILPOINTS="name=terms;..."` enables them at
 * startup. They exist only if that variable or `GOFAIL_HTTP` is set.
 */
import { writeSync } from "node:fs";
import { Failpoints } from "../../base/failpoints.ts";

/** @throws {FailpointSyntaxError} */
export function failpointsOfProcess(environment: Readonly<Record<string, string | undefined>>): Failpoints | undefined {
  const { GOFAIL_FAILPOINTS: terms = "", GOFAIL_HTTP: address = "" } = environment;
  if (terms === "" && address === "") return undefined;
  const failpoints = new Failpoints({
    panic: (message) => {
      writeSync(2, `panic: ${message}\n`);
      // SIGKILL runs no handlers, flushes no buffers and does not wait for the thread pool.
      process.kill(process.pid, "SIGKILL");
      for (;;) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    },
    delay: (ms) => new Promise((resolve) => setTimeout(resolve, ms)),
    random: Math.random,
    print: (line) => void writeSync(1, `${line}\n`),
  });
  failpoints.setAll(terms);
  return failpoints;
}
