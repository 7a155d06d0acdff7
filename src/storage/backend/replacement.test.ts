import { expect, test } from "vitest";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { createVirtualPlatform, Scheduler, VirtualDrive, VirtualInternet } from "../../platform/virtual/index.ts";
import { Backend } from "./backend.ts";

test("a defragmentation that is requested while a replacement waits for a commit does not overwrite it", async () => {
  const scheduler = new Scheduler();
  const [drive, internet, log] = [new VirtualDrive({ seed: 1 }), new VirtualInternet(), createStderrLogger("fatal")];
  const { disk, clock } = createVirtualPlatform({ scheduler, drive, internet, host: "h", seed: 1, log });
  const open = (path: string): Promise<Backend> => scheduler.run(Backend.open(disk, clock, log, path));
  const received = await open("/received");
  received.putRow(9, 0, false, Uint8Array.of(9));
  await scheduler.run(received.close());
  const backend = await open("/db");
  backend.putRow(2, 0, false, Uint8Array.of(2));
  const committed = backend.commit();
  const replaced = backend.replaceBy(
    "/received",
    () => Promise.resolve(),
    () => undefined,
  );
  await scheduler.run(Promise.all([committed, replaced, backend.defragment()]));
  await scheduler.run(backend.close());
  expect((await open("/db")).lastRow()).toEqual({ main: 9, sub: 0 });
});
