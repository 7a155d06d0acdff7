/** A printer's output streams, and the options that affect how values are printed. */
import type { Sink } from "../../shared/terminal.ts";

export class PrinterOutput {
  readonly #output: Sink;
  readonly #error: Sink;
  /** `--hex`: keys and values as `\xNN`, and IDs in hexadecimal in the formats that support it. */
  readonly hex: boolean;
  /** `--print-value-only`: pairs without their keys. */
  valuesOnly = false;

  constructor(output: Sink, error: Sink, hex: boolean) {
    this.#output = output;
    this.#error = error;
    this.hex = hex;
  }

  text(text: string): void {
    this.#output.write(text);
  }

  line(text: string): void {
    this.#output.write(`${text}\n`);
  }

  bytes(bytes: Uint8Array): void {
    this.#output.write(bytes);
  }

  errorLine(text: string): void {
    this.#error.write(`${text}\n`);
  }
}
