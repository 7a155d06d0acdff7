/** The progress of a long command: one line on a terminal, which is redrawn in place and erased before any other output. */
import { humanSize } from "../../base/human-size.ts";
import { observeFileBytes, totalFileBytes } from "../../platform/node/file-activity.ts";

/** A shorter command shows nothing. */
const delayMs = 2000;
const redrawMs = 200;
/** A line that wraps cannot be redrawn. */
const columns = 79;
/** Smaller amounts are configuration files and certificates. */
const shownBytesMin = 1 << 20;
/** Moves the cursor up and down again. A program that reads the terminal, as with `ssh -t`, gets the next output at the start of a line. */
const invisibleLineEnd = "\r\x1b[A\n";

export class Progress {
  readonly #write: (text: string) => void;
  readonly #monotonic: () => number;
  readonly #startMs: number;
  #dueMs: number;
  #shown = "";
  #share: { readonly done: number; readonly total: number } | undefined;
  /** Other output, such as a prompt, has left the cursor inside a line. */
  #isInLine = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(write: (text: string) => void, monotonic = (): number => performance.now()) {
    this.#write = write;
    this.#monotonic = monotonic;
    this.#startMs = monotonic();
    this.#dueMs = this.#startMs + delayMs;
  }

  /**
   * Shows the elapsed time and the amount of file I/O, until the command ends.
   *
   * @param when - `during I/O` is for a command whose child process may prompt on the terminal.
   */
  start(when: "always" | "during I/O" = "always"): void {
    observeFileBytes(this.#draw);
    if (when === "always") this.#timer ??= setInterval(this.#draw, redrawMs).unref();
  }

  /** Shows a bar instead, until `done` reaches `total`. */
  show(done: number, total: number): void {
    this.#share = done < total ? { done, total } : undefined;
    if (done < total) this.#draw();
    else this.#replace("");
  }

  /** Call before other output reaches the terminal, and after a line of input. */
  interrupt(endsLine: boolean): void {
    this.#replace("");
    this.#isInLine = !endsLine;
  }

  stop(): void {
    observeFileBytes(undefined);
    clearInterval(this.#timer);
    this.#replace("");
  }

  readonly #draw = (): void => {
    const nowMs = this.#monotonic();
    if (nowMs < this.#dueMs || this.#isInLine) return;
    this.#dueMs = nowMs + redrawMs;
    if (this.#share !== undefined) return this.#replace(barText(this.#share.done, this.#share.total));
    const files = totalFileBytes() < shownBytesMin ? "" : `; ${humanSize(totalFileBytes())} read and written`;
    this.#replace(`Running for ${Math.floor((nowMs - this.#startMs) / 1000)} s${files}`);
  };

  #replace(line: string): void {
    if (line === this.#shown) return;
    this.#write(`\r${line.padEnd(this.#shown.length)}${line === "" ? invisibleLineEnd : ""}`);
    this.#shown = line;
  }
}

function barText(done: number, total: number): string {
  const head = `${String(done).padStart(String(total).length)} / ${total} [`;
  const tail = `] ${((100 * done) / total).toFixed(2).padStart(5)}%`;
  const width = columns - head.length - tail.length;
  return head + `${"-".repeat(Math.floor((done / total) * width))}>`.padEnd(width, "_") + tail;
}
