/**
 * `--enable-pprof`: `/debug/pprof/` with Node.js equivalents of Go's profiles. The CPU and heap profiles are real.
 * Profiles without a counterpart (goroutines, threads, locks) return a substitute or are empty.
 *
 * @see etcd pkg/debugutil/pprof.go, Go net/http/pprof
 */
import { redactArguments } from "../../base/redact.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Handler, HandlerResponse } from "../handler.ts";
import { sendError, sendText } from "../responses.ts";
import { ProfileEncoder } from "./profile-encoder.ts";
import { Profiler, ProfilerBusyError } from "./profiler.ts";

export const pprofPrefix = "/debug/pprof/";

const defaultSeconds = 30;
/** Default duration of an allocation profile. Go returns that profile immediately. */
const defaultAllocationSeconds = 5;
/** Maximum duration of a profile, because its samples are held in memory. */
const secondsMax = 600;

/** Profile name → description. */
const profiles: Readonly<Record<string, string>> = {
  allocs: "All allocations during ?seconds=5, including collected ones; resets the `heap` profile",
  block: "Blocking on locks; always empty in Node.js",
  cmdline: "The command line of this process",
  goroutine: "The event loop's pending resources by type, in place of goroutines",
  heap: "Live objects by where they were allocated, one sample in 512 KiB; read it with `go tool pprof`",
  mutex: "Holders of contended locks; always empty in Node.js",
  profile: "CPU profile over ?seconds=30; read it with `go tool pprof`",
  threadcreate: "Stacks that created threads; always empty in Node.js",
};

/** The handler for all paths below {@link pprofPrefix}. Starts to sample the heap. */
export async function pprofHandler(clock: Clock): Promise<Handler> {
  const profiler = await Profiler.start(clock);
  return (_request, response, url) => {
    const name = url.pathname.slice(pprofPrefix.length);
    const isText = Number(url.searchParams.get("debug") ?? 0) > 0;
    switch (name) {
      case "":
        sendIndex(response);
        return;
      case "cmdline":
        sendText(response, redactArguments(process.argv).join("\0"), noSniff);
        return;
      case "symbol":
        sendText(response, "num_symbols: 1\n", noSniff);
        return;
      case "trace":
        sendError(response, 501, "execution traces require the Go runtime; take a CPU profile instead");
        return;
      case "profile":
        void sendTimed(name, response, url, (durationMs, signal) => profiler.cpu(durationMs, signal));
        return;
      case "allocs":
        void sendTimed(name, response, url, (durationMs, signal) => profiler.allocations(durationMs, signal));
        return;
      case "heap":
        sendHeap(profiler, response);
        return;
      case "goroutine":
        if (isText) sendText(response, activeResourcesText(), noSniff);
        else sendProfile(response, name, activeResourcesProfile(clock));
        return;
      case "block":
      case "mutex":
      case "threadcreate":
        if (isText) sendText(response, `${profiles[name]}\n`, noSniff);
        else sendProfile(response, name, countProfile([], name, clock));
        return;
      default:
        sendError(response, 404, "Unknown profile");
    }
  };
}

const noSniff = { "X-Content-Type-Options": "nosniff" };

function sendIndex(response: HandlerResponse): void {
  const rows = Object.entries(profiles).map(
    ([name, text]) => `<tr><td><a href="${name}">${name}</a></td><td>${text}</td></tr>`,
  );
  const body = `<html>
<head>
<title>/debug/pprof/</title>
</head>
<body>
/debug/pprof/
<table>
${rows.join("\n")}
</table>
</body>
</html>
`;
  response.writeHead(200, { "Content-Type": "text/html; charset=utf-8", ...noSniff });
  response.end(body);
}

type TakeProfile = (durationMs: number, signal: AbortSignal) => Promise<Uint8Array>;

async function sendTimed(
  name: "profile" | "allocs",
  response: HandlerResponse,
  url: URL,
  take: TakeProfile,
): Promise<void> {
  const requestedSeconds = Number(url.searchParams.get("seconds") ?? 0);
  const seconds =
    requestedSeconds > 0 ? requestedSeconds : name === "profile" ? defaultSeconds : defaultAllocationSeconds;
  if (seconds > secondsMax) {
    sendError(response, 400, `profile duration exceeds ${secondsMax} seconds`);
    return;
  }
  const disconnect = new AbortController();
  response.on("close", () => disconnect.abort());
  try {
    sendProfile(response, name, await take(seconds * 1000, disconnect.signal));
  } catch (error) {
    sendBusy(response, name === "profile" ? "Could not enable CPU profiling" : "Could not sample allocations", error);
  }
}

function sendHeap(profiler: Profiler, response: HandlerResponse): void {
  try {
    sendProfile(response, "heap", profiler.heap());
  } catch (error) {
    sendBusy(response, "Could not read the heap", error);
  }
}

function sendBusy(response: HandlerResponse, what: string, error: unknown): void {
  if (!(error instanceof ProfilerBusyError)) throw error;
  sendError(response, 500, `${what}: ${error.message}`);
}

function sendProfile(response: HandlerResponse, name: string, bytes: Uint8Array): void {
  response.writeHead(200, {
    "Content-Type": "application/octet-stream",
    "Content-Disposition": `attachment; filename="${name}"`,
    "Content-Length": bytes.length,
    ...noSniff,
  });
  response.end(bytes);
}

/** The event loop's active resources, counted by type. */
function activeResources(): [string, number][] {
  const counts = new Map<string, number>();
  for (const kind of process.getActiveResourcesInfo()) counts.set(kind, (counts.get(kind) ?? 0) + 1);
  return [...counts].sort(([, a], [, b]) => b - a);
}

function activeResourcesText(): string {
  const kinds = activeResources();
  const total = kinds.reduce((sum, [, count]) => sum + count, 0);
  const lines = kinds.map(([kind, count]) => `${count} @ ${kind}\n`);
  return `goroutine profile: total ${total} (active event loop resources, in place of goroutines)\n${lines.join("")}`;
}

function activeResourcesProfile(clock: Clock): Uint8Array {
  return countProfile(activeResources(), "goroutine", clock);
}

function countProfile(counts: readonly (readonly [string, number])[], type: string, clock: Clock): Uint8Array {
  const kind = { type, unit: "count" };
  const encoder = new ProfileEncoder({
    values: [kind],
    period: { ...kind, every: 1 },
    takenAt: clock.now(),
    durationMs: 0,
  });
  for (const [functionName, count] of counts) encoder.sample([{ functionName, url: "", lineNumber: -1 }], [count]);
  return encoder.finish();
}
