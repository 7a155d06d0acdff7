/** Writes the durations of one CI run into the table of test/README.md. */
export interface Run {
  readonly set: string;
  readonly steps: readonly { readonly name: string; readonly parts: number }[];
  /** The output of `.ci/run`. A skipped step reports the pass that it reuses. */
  readonly output: string;
  readonly machine: string;
}

const resultLine =
  /^== (([\w-]+)(?:\.\d+)?): (?:skipped, because the same inputs )?(?:passed|FAILED) in (\d+) s at ([\w.-]+)/gm;
const stepsColumn = 5;

/** A step's duration goes in the first row that names it. A step that did not run completely loses its duration. */
export function withDurations(page: string, { set, steps, output, machine }: Run): string {
  const results = new Map(
    [...output.matchAll(resultLine)].map(([, part, step, seconds, commit]) => [part, { step, seconds, commit }]),
  );
  const rows = page.split("\n").map((line) => line.split("|"));
  const commits = new Set<string>();
  for (const { name, parts } of steps) {
    const row = rows.find((cells) => cells.at(stepsColumn)?.includes(`\`${name}\``));
    if (row === undefined) throw new Error(`the table lacks the step ${name}`);
    const measured = [...results.values()].filter(({ step }) => step === name);
    let duration = "";
    if (measured.length === parts) {
      duration = ` (${(measured.reduce((sum, { seconds }) => sum + Number(seconds), 0) / 60).toFixed(1)})`;
      for (const { commit } of measured) commits.add(commit);
    }
    row[stepsColumn] = row[stepsColumn].replace(new RegExp(`(\`${name}\`)( \\([\\d.]+\\))?`), `$1${duration}`);
  }
  if (commits.size === 0) throw new Error(`the output has no complete step of the set ${set}`);
  const source = `- Durations of the ${set} steps: `;
  return rows
    .map((cells) =>
      cells[0].startsWith(source) ? `${source}measured at ${[...commits].join(", ")} on ${machine}.` : cells.join("|"),
    )
    .join("\n");
}
