import { expect, test } from "vitest";
import { parseArguments } from "../embed/settings/parse.ts";
import { resolveSettings } from "../embed/settings/settings.ts";
import { mute } from "../platform/quiet-logger.ts";

function resolve(...flags: string[]) {
  const args = ["--data-dir=/data", ...flags.map((flag) => `--quorate-backup-${flag}`)];
  return resolveSettings(parseArguments(args), { environment: {}, log: mute, readFile: () => "" });
}

test("the URL alone enables continuous backup, and a schedule shares its repository", () => {
  const alone = resolve("url=/backups", "retention=7d");
  expect(alone.backup).toBeUndefined();
  expect(alone.continuousBackup).toMatchObject({ intervalMs: 1000, retention: { ageMs: 7 * 86_400_000 } });
  const { backup } = resolve("url=s3://bucket/a/", "schedule=@daily", "s3-region=eu-west-1");
  expect(backup).toMatchObject({ directory: "s3://bucket/a", bucket: { prefix: "a/", region: "eu-west-1" } });
});

test.each([
  [["url=/data/backups"], "--quorate-backup-url is in the data directory"],
  [["url=https://store/bucket"], "is not a repository"],
  [
    ["url=/backups", "s3-endpoint=http://store"],
    "--quorate-backup-s3-endpoint has no effect without an s3:// repository",
  ],
  [["url=/backups", "interval=0"], "must be at least 10ms"],
  [["url=/backups", "dir=/other"], "--quorate-backup-dir has no effect without --quorate-backup-schedule"],
  [["base-interval=1h"], "--quorate-backup-base-interval has no effect without --quorate-backup-url"],
])("%j is rejected", (flags, message) => {
  expect(() => resolve(...flags)).toThrow(message);
});
