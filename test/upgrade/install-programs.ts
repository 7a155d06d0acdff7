/** Global setup of the suite: builds the previous release once, before the files that share it run concurrently. */
import { buildPreviousRelease } from "./previous-release.ts";

export function setup(): void {
  buildPreviousRelease();
}
