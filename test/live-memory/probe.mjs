// @ts-check
/**
 * Preloaded into a server. Responds to each IPC message with the bytes that are live after a garbage collection. This file is
 * JavaScript, because stripping types would add to the server's memory.
 */
import { getHeapSpaceStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { isMainThread } from "node:worker_threads";

if (isMainThread) {
  /** @type {() => void} */
  let collect;
  process.on("message", () => {
    // Set at startup, the flag would invalidate the program's compile cache.
    setFlagsFromString("--expose-gc");
    collect ??= runInNewContext("gc");
    collect();
    // Another thread frees the dead buffers. The second collection waits for it.
    collect();
    const objects = getHeapSpaceStatistics()
      .filter((space) => !/code|trusted/.test(space.space_name))
      .reduce((sum, space) => sum + space.space_used_size, 0);
    process.send?.(process.memoryUsage().arrayBuffers + objects);
  });
  process.channel?.unref();
}
