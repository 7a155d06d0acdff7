/** The messages between the console and a process that reads history for it. */
import type { Failure, ReadProgress } from "../../../tools/console/api.ts";
import type { HistoryCalls } from "../../../tools/console/server/history-reads.ts";
import type { OwnRequest } from "../../../tools/diagnosis/own-requests.ts";
import type { Shell } from "../../../tools/diagnosis/shell.ts";

/** Makes `quorate console` such a process. */
export const readerFlagName = "history-reader";

/** Sent as a message, because the process list would show the password in arguments. */
export interface Setup {
  /** The names and values of the console's connection, backup and encryption flags. */
  readonly flags: readonly (readonly [name: string, value: string])[];
  /** The quoted backup and encryption flags, for the commands that the page offers. */
  readonly sourceWords: readonly string[];
  readonly shell: Shell;
  readonly userAgent: string;
  /** The console's token, which also works without a quorum, and the member that it reads from. */
  readonly token: string | undefined;
  readonly endpoint: string | undefined;
}

export type Call = {
  [Method in keyof HistoryCalls]: {
    readonly id: number;
    readonly method: Method;
    readonly request: HistoryCalls[Method][0];
  };
}[keyof HistoryCalls];

export type Reply =
  | { readonly type: "result"; readonly id: number; readonly result: object }
  | { readonly type: "failure"; readonly id: number; readonly failure: Failure }
  | { readonly type: "progress"; readonly progress: Partial<ReadProgress> }
  | { readonly type: "request"; readonly request: OwnRequest };
