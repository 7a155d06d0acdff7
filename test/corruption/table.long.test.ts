import { expect, test } from "vitest";
import { isSample } from "../support/nightly-files.ts";
import { cells, coveringSample, titleOf } from "./cells.ts";
import { runInVirtualTime } from "./virtual-deployment.ts";

test.each((isSample ? coveringSample() : cells).map((cell) => [titleOf(cell), cell] as const))(
  "%s",
  async (_, cell) => {
    expect.hasAssertions();
    await runInVirtualTime(cell);
  },
);
