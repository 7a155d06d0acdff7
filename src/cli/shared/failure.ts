/**
 * Exit codes, from etcd's pkg/cobrautl. A command that fails throws {@link CommandFailure}; the entry point prints
 * `Error: <message>` to stderr and exits with its code.
 */
export const ExitCode = {
  Success: 0,
  /** A request failed; also unknown commands and flags. */
  Error: 1,
  /** The initial connection or authentication failed. */
  BadConnection: 2,
  /** The input of `txn` or of an interactive `watch` is invalid. */
  InvalidInput: 3,
  /** A known option with a value that is not supported. */
  BadFeature: 4,
  Interrupted: 5,
  BadArguments: 128,
} as const;

export class CommandFailure extends Error {
  override readonly name = "CommandFailure";
  readonly exitCode: number;
  /** @param message - printed after `Error: `; undefined if the command has already reported the error. */
  constructor(exitCode: number, message: string | undefined, options?: ErrorOptions) {
    super(message ?? "", options);
    this.exitCode = exitCode;
  }
}

/** Invalid arguments: exit code 128. */
export function badArguments(message: string): CommandFailure {
  return new CommandFailure(ExitCode.BadArguments, message);
}
