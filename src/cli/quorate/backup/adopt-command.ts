/** `quorate backup adopt`: records that a timeline replaces all earlier ones, where the members could not know it. */
import { relate } from "../../../backup/repository/lineage.ts";
import {
  describeLastWrite,
  describeTimeline,
  summarizeTimelines,
  type TimelineSummary,
} from "../../../backup/repository/timeline-summary.ts";
import { writeTimeline } from "../../../backup/repository/timeline.ts";
import type { ObjectStore } from "../../../backup/store/object-store.ts";
import { NodeDisk } from "../../../platform/node/disk.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { ConsoleLogger } from "../../shared/console-logger.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import { directoryFlag } from "./list-command.ts";
import { s3WriteFlags, timelineFlag, withRepository } from "./repository-flags.ts";

export const adoptCommand: Command = {
  name: "adopt",
  summary: "Records that the cluster of the newest timeline has replaced the clusters of all earlier ones",
  description:
    "A repository belongs to one cluster and its descendants. After etcdutl snapshot restore or a new bootstrap, the " +
    "members cannot know that they replaced the old cluster: they report another cluster, and a restore needs --timeline. " +
    "This command ends both. It deletes nothing.",
  example: "quorate backup adopt --dir s3://backups/production --timeline 2",
  flags: [
    directoryFlag,
    { ...timelineFlag, usage: "the newest timeline, by ID or number" },
    { name: "dry-run", type: "bool", initial: false, usage: "print the timelines that would be superseded" },
    ...s3WriteFlags,
  ],
  requiredFlags: ["dir", "timeline"],
  exitCodes: { 1: "The timeline is not the newest, or the repository could not be written." },
  isOffline: true,
  run: adopt,
};

async function adopt({ args, flags, terminal }: Invocation): Promise<void> {
  if (args.length > 0) throw badArguments("backup adopt takes no arguments");
  const disk = new NodeDisk(new ConsoleLogger(terminal.error, "backup/adopt-command.ts"));
  const isDryRun = flags.bool("dry-run");
  const { id, superseded } = await withRepository(flags.text("dir"), flags, { disk }, ({ store }) =>
    supersedeEarlier(store, flags.text("timeline"), isDryRun),
  );
  if (flags.text("write-out") === "json") {
    const ids = superseded.map(({ timeline }) => timeline.id);
    return terminal.output.write(`${JSON.stringify({ timeline: id, supersedes: ids, dryRun: isDryRun })}\n`);
  }
  const lines = superseded.map(
    (each) => `  ${describeTimeline(each.timeline)}: last write ${describeLastWrite(each)}\n`,
  );
  terminal.output.write(
    lines.length === 0
      ? `Timeline ${id} has no earlier timeline of another cluster to supersede.\n`
      : `Timeline ${id} ${isDryRun ? "would supersede" : "supersedes"}:\n${lines.join("")}`,
  );
}

async function supersedeEarlier(
  store: ObjectStore,
  wanted: string,
  isDryRun: boolean,
): Promise<{ readonly id: string; readonly superseded: readonly TimelineSummary[] }> {
  const { summaries } = await summarizeTimelines(store);
  const timeline = summaries.at(-1)?.timeline;
  if (timeline === undefined) throw new CommandFailure(ExitCode.Error, `${store.url} has no timeline`);
  if (timeline.id !== wanted && Number.parseInt(timeline.id) !== Number(wanted)) {
    throw new CommandFailure(
      ExitCode.Error,
      `only the newest timeline can supersede others, and that is ${describeTimeline(timeline)}. ` +
        `If its cluster writes here by mistake, give it another repository, and move timelines/${timeline.id}/ there`,
    );
  }
  const earlier = summaries.slice(0, -1);
  const superseded = earlier.filter((each) => relate(timeline, each, summaries) !== "superseded");
  const positions = Object.fromEntries(earlier.map((each) => [each.timeline.id, each.last.index]));
  if (!isDryRun && superseded.length > 0) await writeTimeline(store, { ...timeline, supersedes: positions });
  return { id: timeline.id, superseded };
}
