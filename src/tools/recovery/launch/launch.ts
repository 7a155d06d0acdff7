/** How a file starts a program. */
export interface Launch {
  readonly argv: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
}

/** Stands for a reference, such as `$HOST`, whose value the file does not determine. No real argument contains NUL. */
export function unresolved(reference: string): string {
  return `\0${reference}\0`;
}

export function findUnresolved(text: string): string | undefined {
  return text.split("\0").at(1);
}

/** Splits `NAME=value`. */
export function parseAssignment(word: string): [name: string, value: string] | undefined {
  const match = /^([A-Za-z_]\w*)=(.*)$/s.exec(word);
  return match === null ? undefined : [match[1], match[2]];
}

/** The words after the `etcd` program or image, or all words if they start with a flag. Undefined for any other command. */
export function etcdArguments(argv: readonly string[]): readonly string[] | undefined {
  if (argv.at(0)?.startsWith("-") === true) return argv;
  const isProgram = (word: string, at: number): boolean =>
    /(^|\/)(etcd|quorate)([-:][^/]*)?$/.test(word) && !word.startsWith("-") && (argv.at(at + 1) ?? "-").startsWith("-");
  const program = argv.findIndex(isProgram);
  return program < 0 ? undefined : argv.slice(program + 1);
}
