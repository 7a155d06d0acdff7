/** The full-screen mode of `quorate top`: redraws with every report, and reads single keys. */
import { setTimeout as sleep } from "node:timers/promises";
import type { LoadOrder, LoadReport } from "../../../tools/diagnosis/types.ts";
import { loadOrders } from "../../../server/contract/load-order.ts";
import { aborted, untilSignal } from "../../etcdctl/until-signal.ts";
import type { Terminal } from "../../shared/terminal.ts";
import { screenLines } from "./screen.ts";
import { type View, views } from "./text.ts";

/** The alternate screen, without a cursor or line wrapping. */
const enterScreen = "\x1b[?1049h\x1b[?25l\x1b[?7l";
const leaveScreen = "\x1b[?7h\x1b[?25h\x1b[?1049l";
const [home, clearLine, clearBelow] = ["\x1b[H", "\x1b[2K", "\x1b[J"];
const quitKeys = ["q", "\x03", "\x04"];
const overview: readonly View[] = ["clients", "prefixes", "methods", "slow"];
/** For a cluster with members that are read through `/metrics`. */
const sampledOverview: readonly View[] = [...overview, "watchers", "disks"];
const orders = Object.keys(loadOrders) as LoadOrder[];

export interface LiveOptions {
  readonly terminal: Terminal;
  readonly load: (order: LoadOrder) => Promise<LoadReport>;
  readonly order: LoadOrder;
  /** Undefined: the overview. */
  readonly view: View | undefined;
  readonly intervalMs: number;
}

/** Resolves when the user quits. @param report - the initial report. */
export async function showLive(report: LoadReport, options: LiveOptions): Promise<void> {
  const { terminal, load, intervalMs } = options;
  const { stdin, stdout } = process;
  let { order, view } = options;
  const quit = new AbortController();
  let pause = new AbortController();
  const draw = (): void => {
    const footer = `q:quit  s:sort(${order})  a:all tables  1-${views.length}:one table${view === undefined ? "" : ` (${view})`}`;
    const size = { columns: stdout.columns || 80, rows: stdout.rows || 24 };
    const all = report.disks === undefined ? overview : sampledOverview;
    const lines = screenLines(report, { views: view === undefined ? all : [view], order }, footer, size);
    for (const [index, line] of lines.entries()) {
      terminal.control.write((index === 0 ? home : "\r\n") + clearLine);
      terminal.output.write(line);
    }
    terminal.control.write(clearBelow);
    terminal.flush();
  };
  const onKeys = (keys: Buffer): void => {
    // Escape sequences of other keys contain digits.
    for (const key of keys[0] === 0x1b ? "" : keys.toString("latin1")) {
      if (quitKeys.includes(key)) return quit.abort();
      if (key === "a") view = undefined;
      else if (key !== "s") view = views[Number(key) - 1] ?? view;
      else {
        order = orders[(orders.indexOf(order) + 1) % orders.length];
        pause.abort();
      }
    }
    draw();
  };
  const ended = Promise.race([aborted(quit.signal), aborted(untilSignal())]).then(() => quit.abort());
  const refresh = async (): Promise<void> => {
    while (!quit.signal.aborted) {
      draw();
      // The only rejection is the abort.
      await sleep(intervalMs, undefined, { signal: pause.signal }).catch(() => undefined);
      pause = new AbortController();
      if (!quit.signal.aborted) report = await load(order);
    }
  };
  terminal.control.write(enterScreen);
  stdout.on("resize", draw);
  if (stdin.isTTY) stdin.setRawMode(true).on("data", onKeys);
  try {
    await Promise.race([refresh(), ended]);
  } finally {
    quit.abort();
    pause.abort();
    stdout.off("resize", draw);
    if (stdin.isTTY) stdin.off("data", onKeys).setRawMode(false).pause();
    terminal.control.write(leaveScreen);
    terminal.flush();
  }
}
