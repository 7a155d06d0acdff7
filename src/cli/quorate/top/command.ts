/** `quorate top`: the cluster's load by client, method and prefix. Live on a terminal, one report otherwise. */
import { setTimeout as sleep } from "node:timers/promises";
import { isatty } from "node:tty";
import type { LoadOrder, LoadReport } from "../../../tools/diagnosis/types.ts";
import { isLoadOrder, loadOrders } from "../../../server/contract/load-order.ts";
import { openContext } from "../../etcdctl/connect.ts";
import { type Command, type Invocation, takesNoArguments } from "../../shared/command.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import type { FlagSet } from "../../shared/flags.ts";
import type { Terminal } from "../../shared/terminal.ts";
import { openInspector } from "../inspector.ts";
import { wantsJson } from "../output-format.ts";
import { windowSecondsOf } from "../window-flag.ts";
import { showLive } from "./live.ts";
import { reportText, type View, views } from "./text.ts";

const limitMax = 100;
const defaultWidth = 80;
const widthMax = 10_000;
/** The library ignores a second sample of `/metrics` within a second. */
const intervalMinMs = 1_000;
const samplingSlackMs = 100;
const orderNames = Object.keys(loadOrders).join(", ");

export const topCommand: Command = {
  name: "top",
  summary: "Shows the load by client, method and key prefix, watchers and slow requests",
  description:
    "Refreshes on a terminal, where columns are omitted and names are shortened to fit. Prints one report with whole " +
    "names when piped, with --once, or with -w json. A piped report is 80 columns wide unless COLUMNS is set. " +
    "For upstream members it shows methods, watchers and disks, from /metrics.",
  example: "quorate top\nquorate top --by requests --sort bytes --window 15m",
  exitCodes: {
    1: "No member provided statistics or metrics.",
    2: "Authentication failed, or this node's certificates cannot be read.",
  },
  checkArguments: takesNoArguments,
  flags: [
    { name: "by", type: "string", initial: "", usage: `show one table: ${views.join(", ")}`, choices: views },
    {
      name: "sort",
      type: "string",
      initial: "time",
      usage: `rank rows by: ${orderNames}`,
      choices: Object.keys(loadOrders),
    },
    { name: "window", type: "duration", initial: 60_000, usage: "period that the figures cover, up to 1h" },
    {
      name: "limit",
      type: "unsigned",
      initial: 10n,
      usage: `rows per table, 1 to ${limitMax}; on a terminal, as many as fit unless set`,
    },
    {
      name: "interval",
      type: "duration",
      initial: 2_000,
      usage: "time between refreshes, and between two samples of upstream members",
    },
    { name: "once", type: "bool", initial: false, usage: "print one report, also on a terminal" },
  ],
  run,
};

async function run(invocation: Invocation): Promise<void> {
  const { flags, terminal } = invocation;
  const { view, order, limit, intervalMs, windowSeconds } = settingsOf(flags);
  const context = await openContext(invocation, { isQuiet: true });
  const isJson = wantsJson(flags);
  const isLive = !isJson && !flags.bool("once") && isatty(1) && terminal.environment["TERM"] !== "dumb";
  const inspector = openInspector(context);
  const load = (by: LoadOrder): Promise<LoadReport> =>
    inspector.load({ windowSeconds, order: by, limit: isLive && !flags.changed("limit") ? limitMax : limit });
  try {
    let report = await load(order);
    if (isLive) return await showLive(report, { terminal, load, order, view, intervalMs });
    if (report.members.some(({ statistics }) => statistics === "unsupported" || statistics === "not-permitted")) {
      await sleep(intervalMs + samplingSlackMs);
      report = await load(order);
    }
    const selection = { views: view === undefined ? views : [view], order };
    terminal.output.write(isJson ? `${JSON.stringify(report)}\n` : reportText(report, selection, widthOf(terminal)));
    if (report.seconds > 0) return;
    // The text report has shown the reasons already.
    const lines = ["no member provided statistics or metrics", ...(isJson ? report.limitations : [])];
    throw new CommandFailure(ExitCode.Error, lines.join("\n"));
  } finally {
    inspector.close();
  }
}

function widthOf({ environment }: Terminal): number {
  const requested = Number(environment["COLUMNS"]);
  if (Number.isSafeInteger(requested) && requested > 0) return Math.min(requested, widthMax);
  return (isatty(1) && process.stdout.columns) || defaultWidth;
}

interface Settings {
  readonly view: View | undefined;
  readonly order: LoadOrder;
  readonly limit: number;
  readonly intervalMs: number;
  readonly windowSeconds: number;
}

function settingsOf(flags: FlagSet): Settings {
  const [by, order] = [flags.text("by"), flags.text("sort")];
  const [limit, intervalMs] = [Number(flags.integer("limit")), flags.duration("interval")];
  const view = views.find((name) => name === by);
  if (by !== "" && view === undefined)
    throw badArguments(`--by must be one of ${views.join(", ")}, not ${JSON.stringify(by)}`);
  if (!isLoadOrder(order)) throw badArguments(`--sort must be one of ${orderNames}, not ${JSON.stringify(order)}`);
  if (limit < 1 || limit > limitMax)
    throw badArguments(`--limit must be from 1 to ${limitMax}, not ${flags.integer("limit")}`);
  if (intervalMs < intervalMinMs || intervalMs > 3_600_000) throw badArguments("--interval must be from 1s to 1h");
  return { view, order, limit, intervalMs, windowSeconds: windowSecondsOf(flags) };
}
