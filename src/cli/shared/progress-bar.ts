/** A progress bar on standard error, shown only on a terminal. */
import { isatty } from "node:tty";
import type { Sink } from "./terminal.ts";

const width = 60;

export class ProgressBar {
  readonly #sink: Sink;
  readonly #total: number;
  readonly #isShown: boolean;
  #shown = "";

  constructor(sink: Sink, total: number, isShown: boolean = isatty(2)) {
    this.#sink = sink;
    this.#total = total;
    this.#isShown = isShown;
  }

  /** Redraws only if the line has changed. */
  show(done: number): void {
    const share = this.#total === 0 ? 1 : Math.min(1, done / this.#total);
    const filled = Math.round(share * width);
    const bar = filled < width ? `${"-".repeat(filled)}>`.slice(0, width).padEnd(width, "_") : "-".repeat(width);
    const line = `${Math.min(done, this.#total)} / ${this.#total} [${bar}] ${(share * 100).toFixed(2)}%`;
    if (!this.#isShown || line === this.#shown) return;
    this.#shown = line;
    this.#sink.write(`\r${line}`);
  }

  erase(): void {
    if (this.#shown !== "") this.#sink.write(`\r${" ".repeat(this.#shown.length)}\r`);
  }

  finish(): void {
    this.show(this.#total);
    if (this.#isShown) this.#sink.write("\n");
  }
}
