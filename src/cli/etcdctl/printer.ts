/** Prints answers in the format of `--write-out`. */
import { CommandFailure, ExitCode } from "../shared/failure.ts";
import { renderTable } from "../shared/text-table.ts";
import { hasNewForms } from "../shared/version.ts";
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

/** The text form of one kind of answer. */
type Form<Kind extends ResponseKind> = (answer: Responses[Kind], out: PrinterOutput) => void;

const tableForms: { readonly [Kind in ResponseKind]?: (answer: Responses[Kind]) => Rows } = {
  memberList: ({ response }) => memberRows(response),
  endpointHealth: ({ response }) => healthRows(response),
  endpointStatus: ({ response }) => statusRows(response),
  endpointHash: ({ response }) => hashRows(response),
};

export class Printer {
  readonly format: OutputFormat;
  readonly #out: PrinterOutput;
  /** Answers look as those of etcdctl 3.7. */
  #isNewForm = false;

  constructor(format: OutputFormat, out: PrinterOutput) {
    this.format = format;
    this.#out = out;
  }

  /** Takes the form that etcdctl of this version has. @param storageVersion - of the cluster; empty when unknown. */
  suit(storageVersion: string): void {
    this.#isNewForm = hasNewForms(storageVersion);
  }

  /** The simple form prints pairs without their keys from now on. */
  printValuesOnly(): void {
    this.#out.valuesOnly = true;
  }

  /** @throws {CommandFailure} when the format has no form for this kind of answer. */
  print<Kind extends ResponseKind>(kind: Kind, answer: Responses[Kind]): void {
    if (!this.#tryPrint(kind, answer)) {
      throw new CommandFailure(ExitCode.BadFeature, `${this.format} not supported as output format`);
    }
  }

  #tryPrint<Kind extends ResponseKind>(kind: Kind, answer: Responses[Kind]): boolean {
    switch (this.format) {
      case "simple": {
        const form: Form<Kind> = simpleForms[kind];
        form(answer, this.#out);
        return true;
      }
      case "fields": {
        const forms: { readonly [Each in ResponseKind]?: Form<Each> } = fieldForms;
        const form: Form<Kind> | undefined = forms[kind];
        form?.(answer, this.#out);
        return form !== undefined;
      }
      case "json":
        printJson(kind, answer, this.#out, this.#isNewForm);
        return true;
      case "protobuf":
        return printProtobuf(kind, answer, this.#out);
      default: {
        const rowsOf = tableForms[kind];
        if (rowsOf === undefined) return false;
        const { header, rows } = rowsOf(answer);
        this.#out.text(renderTable(header, rows, { isLined: this.#isNewForm }));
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
