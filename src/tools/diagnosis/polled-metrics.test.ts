import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { polledMetrics } from "./polled-metrics.ts";

/** Read only from `/metrics`, for members without statistics. */
const scrapedOnly = [
  "etcd_snap_db_save_total_duration_seconds",
  "etcd_disk_wal_fsync_duration_seconds",
  "etcd_network_peer_round_trip_time_seconds",
];
const scrapers = ["diagnosis/scraper.ts", "diagnosis/request-times.ts", "diagnosis/observed-events.ts"];

test("a poll requests every metric that the checks and the console read", () => {
  const tools = join(import.meta.dirname, "..");
  const names = readdirSync(tools, { recursive: true, encoding: "utf8" })
    .filter((path) => /^(diagnosis|console)\/.*(?<!\.test)\.ts$/.test(path) && !scrapers.includes(path))
    .flatMap((path) => [...readFileSync(join(tools, path), "utf8").matchAll(/"((?:etcd|quorate|grpc|process)_\w+)"/g)])
    .map(([, name]) => name);
  expect(names).toContain("quorate_space_volume_free_bytes");
  const requested = [...polledMetrics, ...scrapedOnly];
  expect(names.filter((name) => !requested.some((start) => name.startsWith(start)))).toEqual([]);
});
