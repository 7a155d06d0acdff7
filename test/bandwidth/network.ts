/** The suite's global setup: two hosts and a router. The tests and the initial members run on the near host. */
import { execFileSync } from "node:child_process";
import { createHosts } from "../../bench/migration/network.ts";

export const [nearHost, farHost] = [0, 1];

/** @throws outside a private network namespace, so that the machine's network is never changed. */
export function setup(): void {
  if (execFileSync("ip", ["-oneline", "link", "show", "up"]).length > 0)
    throw new Error("run this suite with `npm run test:bandwidth`");
  createHosts([nearHost, farHost]);
}
