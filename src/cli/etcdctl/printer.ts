/** Prints responses in the format of `--write-out`. */
import { CommandFailure, ExitCode } from "../shared/failure.ts";
import { renderTable } from "../shared/text-table.ts";
import { usesV37Style } from "../shared/version.ts";
import type { Terminal } from "../shared/terminal.ts";
import type { ResponseKind, Responses } from "./responses.ts";
import { fieldForms } from "./printers/fields.ts";
import { printJson } from "./printers/json.ts";
import { PrinterOutput } from "./printers/output.ts";
import { printProtobuf } from "./printers/protobuf.ts";
import { hashRows, healthRows, memberRows, statusRows, type Rows } from "./printers/rows.ts";
import { simpleForms } from "./printers/simple.ts";

const formats = ["simple", "fields", "json", "protobuf", "table"] as const;
export type OutputFormat = (typeof formats)[number];

/** Prints one kind of response as text. */
type Form<Kind extends ResponseKind> = (result: Responses[Kind], out: PrinterOutput) => void;

const tableForms: { readonly [Kind in ResponseKind]?: (result: Responses[Kind]) => Rows } = {
  memberList: ({ response }) => memberRows(response),
  endpointHealth: ({ response }) => healthRows(response),
  endpointStatus: ({ response }) => statusRows(response),
  endpointHash: ({ response }) => hashRows(response),
};

export class Printer {
  readonly format: OutputFormat;
  readonly #out: PrinterOutput;
  /** Whether to print in the style of etcdctl 3.7. */
  #usesV37Style = false;

  constructor(format: OutputFormat, out: PrinterOutput) {
    this.format = format;
    this.#out = out;
  }

  /** Selects the style of the matching etcdctl release. @param storageVersion - the cluster's; empty if unknown. */
  matchVersion(storageVersion: string): void {
    this.#usesV37Style = usesV37Style(storageVersion);
  }

  /** Makes the simple format omit keys. */
  printValuesOnly(): void {
    this.#out.valuesOnly = true;
  }

  /** @throws {CommandFailure} if the format does not support this kind of response. */
  print<Kind extends ResponseKind>(kind: Kind, result: Responses[Kind]): void {
    if (!this.#tryPrint(kind, result)) {
      throw new CommandFailure(ExitCode.BadFeature, `${this.format} not supported as output format`);
    }
  }

  #tryPrint<Kind extends ResponseKind>(kind: Kind, result: Responses[Kind]): boolean {
    switch (this.format) {
      case "simple": {
        const form: Form<Kind> = simpleForms[kind];
        form(result, this.#out);
        return true;
      }
      case "fields": {
        const forms: { readonly [Each in ResponseKind]?: Form<Each> } = fieldForms;
        const form: Form<Kind> | undefined = forms[kind];
        form?.(result, this.#out);
        return form !== undefined;
      }
      case "json":
        printJson(kind, result, this.#out, this.#usesV37Style);
        return true;
      case "protobuf":
        return printProtobuf(kind, result, this.#out);
      default: {
        const rowsOf = tableForms[kind];
        if (rowsOf === undefined) return false;
        const { header, rows } = rowsOf(result);
        this.#out.text(renderTable(header, rows, { isLined: this.#usesV37Style }));
        return true;
      }
    }
  }
}

/** @throws {CommandFailure} for a format that does not exist. */
export function createPrinter(terminal: Terminal, options: { format: string; hex: boolean }): Printer {
  const format = formats.find((name) => name === options.format);
  if (format === undefined) throw new CommandFailure(ExitCode.BadFeature, "unsupported output format");
  return new Printer(format, new PrinterOutput(terminal.output, terminal.error, options.hex));
}
