/** Memory after loading many keys, and the time to restart with them. */
import { contendersOf } from "./contenders.ts";
import { drive } from "./drive.ts";
import type { Job } from "./load.ts";
import { printCapacity, type CapacityRow } from "./report.ts";
import type { OptionsOf } from "./scenarios.ts";
import { listenersOf, RunningServer, type TlsFiles } from "./servers.ts";
import { withMemoryGrowth } from "./usage.ts";

export async function capacity(options: OptionsOf<"capacity">): Promise<void> {
  const { capacity: count, work: folder } = options;
  const listeners = listenersOf(options);
  const { tls } = listeners;
  const rows: CapacityRow[] = [];
  for (const contender of contendersOf(options)) {
    const server = await RunningServer.start(contender, folder, undefined, listeners);
    console.log(`capacity, ${contender.name}: loading ${count} keys`);
    const loaded = await drive({
      operation: "load",
      ports: server.ports,
      tls,
      streams: 500,
      connections: 10,
      seconds: 0,
      keys: count,
    });
    await new Promise((resolve) => setTimeout(resolve, 3000));
    const memory = server.memory();
    await server.stop({ keep: true });
    const restarted = await RunningServer.start(contender, folder, server.folder, listeners);
    const rssAfterStart = restarted.memory().now;
    const slow = await slowList(restarted, tls);
    rows.push({
      contender: contender.name,
      keys: count,
      loadSeconds: loaded.seconds,
      rss: memory.now,
      rssPeak: memory.peak,
      startMs: restarted.startMs,
      rssAfterStart,
      slowListRss: slow.rss,
      slowListSeconds: slow.seconds,
    });
    await restarted.stop();
  }
  printCapacity(rows);
}

/** Lists all keys with a client that reads 32 MB per second. @returns the duration and the server's peak memory growth. */
async function slowList(server: RunningServer, tls: TlsFiles | undefined): Promise<{ rss: number; seconds: number }> {
  const job: Job = {
    operation: "slow-list",
    ports: server.ports,
    tls,
    streams: 1,
    connections: 1,
    seconds: 300,
    keys: 0,
  };
  const [result, rss] = await withMemoryGrowth(server.pid, () => drive(job));
  console.log(`  slow list: ${Math.round(result.count / 2 ** 20)} MB in ${result.seconds.toFixed(1)} s`);
  return { rss, seconds: result.seconds };
}
