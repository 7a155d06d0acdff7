/** The scheduler and its metrics while the wall clock jumps. */
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { BackupScheduler } from "../../src/backup/backup-scheduler.ts";
import type { BackupTool } from "../../src/backup/backup-tool.ts";
import { parseCron } from "../../src/base/cron.ts";
import { drill } from "../../src/offline/restore/drill.ts";
import type { Timer } from "../../src/platform/clock.ts";
import { NodeClock } from "../../src/platform/node/clock.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { eventually } from "../support/eventually.ts";
import { startReadyMember } from "../support/member.ts";
import { removeFolder, temporaryFolder } from "../support/process.ts";

const hourMs = 3_600_000;

/** Shows the time that is set. Every timer fires within milliseconds. */
class SetClock extends NodeClock {
  timeMs = Date.UTC(2026, 0, 10, 12, 30);

  override now(): number {
    return this.timeMs;
  }

  override setTimer(callback: () => void, delayMs: number): Timer {
    return super.setTimer(callback, Math.min(delayMs, 5));
  }
}

test("backups continue after the clock jumps forward and back, and the last success is never in the future", async () => {
  const folder = temporaryFolder();
  const real = await startReadyMember({ dataDir: join(folder, "data") });
  const clock = new SetClock();
  const member = Object.create(real, {
    platform: { value: { ...real.platform, clock } },
    readIndex: { value: real.readIndex.bind(real) },
    spaceGate: { value: real.spaceGate },
  }) as Member;
  const tool: BackupTool = {
    verify: (path, scratch) => drill(real.platform, path, join(scratch, "drill")),
    encrypt: () => Promise.reject(new Error("no recipients are set")),
  };
  const settings = { directory: join(folder, "backups"), retention: { count: 0, ageMs: 0 }, recipientSources: [] };
  const scheduler = new BackupScheduler({ ...settings, schedule: parseCron("0 * * * *") }, member, tool);
  onTestFinished(async () => {
    await scheduler.stop();
    await real.stop();
    removeFolder(folder);
  });
  scheduler.start();
  const startMs = clock.timeMs;
  clock.timeMs += 8 * 24 * hourMs;
  await eventually("a backup is taken after the jump", () => scheduler.successes === 1 && !scheduler.isRunning);

  clock.timeMs = startMs;
  for (const time of [scheduler.lastSuccessAt, scheduler.drillLastSuccessAt]) {
    expect(time).toBeLessThanOrEqual(startMs);
    expect(time).toBeGreaterThan(startMs - hourMs);
  }
  await eventually("the next backup is planned again", () => scheduler.nextAt === startMs + hourMs / 2);
  clock.timeMs += hourMs;
  await eventually("it is taken", () => scheduler.successes === 2);
  expect(scheduler.failures).toBe(0);
});
