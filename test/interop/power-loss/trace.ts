/**
 * The file system calls of real processes, in order with the responses that their clients received. A record is a line of
 * tab-separated fields, and the bytes of a write follow its line. recorder.c writes all records except `ack` and `phase`.
 */
import { execFileSync } from "node:child_process";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

export type TraceEvent =
  | { readonly kind: "open"; readonly fd: string; readonly path: string }
  | { readonly kind: "write"; readonly fd: string; readonly position: number; readonly bytes: Uint8Array }
  | { readonly kind: "truncate"; readonly fd: string; readonly size: number }
  | { readonly kind: "sync"; readonly fd: string; readonly thread: string }
  | { readonly kind: "synced"; readonly thread: string }
  | { readonly kind: "rename"; readonly from: string; readonly to: string }
  | { readonly kind: "mkdir" | "remove"; readonly path: string }
  | { readonly kind: "ack"; readonly key: string; readonly revision: number }
  | { readonly kind: "phase"; readonly name: string };

export class Recorder {
  /** Makes a process record its changes. The trace does not distinguish the descriptors of different processes, so run one at a time. */
  readonly env: Record<string, string>;
  readonly #path: string;

  /** @param folder - for the library and the trace. @param root - an empty directory, without symbolic links in its path. */
  constructor(folder: string, root: string) {
    const library = join(folder, "recorder.so");
    execFileSync("cc", [
      "-std=gnu23",
      "-shared",
      "-fPIC",
      "-O1",
      "-o",
      library,
      join(import.meta.dirname, "recorder.c"),
      "-ldl",
    ]);
    this.#path = join(folder, "trace");
    writeFileSync(this.#path, "");
    // Some Node.js releases submit file operations to io_uring, which bypasses the C library.
    this.env = { LD_PRELOAD: library, TRACE_FILE: this.#path, TRACE_ROOT: root, UV_USE_IO_URING: "0" };
  }

  ack(key: string, revision: number): void {
    appendFileSync(this.#path, `ack\t${key}\t${revision}\n`);
  }

  phase(name: string): void {
    appendFileSync(this.#path, `phase\t${name}\n`);
  }

  read(): TraceEvent[] {
    const trace = readFileSync(this.#path);
    const events: TraceEvent[] = [];
    for (let at = 0; at < trace.length;) {
      const end = trace.indexOf("\n", at);
      const [kind, first, second, length = "0"] = trace.toString("utf8", at, end).split("\t");
      at = end + 1 + Number(length);
      events.push(toEvent(kind, first, second, trace.subarray(end + 1, at)));
    }
    return events;
  }
}

function toEvent(kind: string, first: string, second: string, bytes: Uint8Array): TraceEvent {
  switch (kind) {
    case "open":
      return { kind, fd: first, path: second };
    case "write":
      return { kind, fd: first, position: Number(second), bytes };
    case "truncate":
      return { kind, fd: first, size: Number(second) };
    case "sync":
      return { kind, fd: first, thread: second };
    case "synced":
      return { kind, thread: first };
    case "rename":
      return { kind, from: first, to: second };
    case "mkdir":
    case "remove":
      return { kind, path: first };
    case "ack":
      return { kind, key: first, revision: Number(second) };
    case "phase":
      return { kind, name: first };
    default:
      throw new Error(`unknown trace record ${JSON.stringify(kind)}`);
  }
}
