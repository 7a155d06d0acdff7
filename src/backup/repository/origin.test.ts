import { expect, test } from "vitest";
import { Scheduler, VirtualClock, VirtualDisk, VirtualDrive } from "../../platform/virtual/index.ts";
import { readOrigin, writeOrigin } from "./origin.ts";

const parent = { timeline: "000001-0a1b2c3d", index: 9, revision: 5, reason: "restore" } as const;

test.each([{ parent }, { parent, parentClusterId: "ab" }, { clusterId: "ab" }])(
  "reads the origin %j",
  async (origin) => {
    const scheduler = new Scheduler();
    const disk = new VirtualDisk(new VirtualDrive({ seed: 1 }), new VirtualClock(scheduler));
    writeOrigin(disk, "/", origin);
    expect(await scheduler.run(readOrigin(disk, "/"))).toEqual(origin);
  },
);
