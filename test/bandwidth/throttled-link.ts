/** A token bucket on the router's link to the far host. All connections share its queue, whichever side dialed them. */
import { execFileSync } from "node:child_process";
import { farHost } from "./network.ts";

const device = `dev link${farHost}`;

function tc(line: string): string {
  return execFileSync("tc", ["-netns", "router", ...line.split(" ")], { encoding: "utf8" });
}

export class ThrottledLink {
  constructor(bytesPerSecond: number) {
    tc(`qdisc add ${device} root tbf rate ${8 * bytesPerSecond}bit burst 128kb latency 100ms`);
  }

  /** The bytes that have passed the token bucket. */
  get sentBytes(): number {
    return Number(/Sent (\d+) bytes/.exec(tc(`-statistics qdisc show ${device}`))?.[1]);
  }

  remove(): void {
    tc(`qdisc delete ${device} root`);
  }
}
