/** The error of a command that needs the operator's choice. It has changed nothing. */
import type { Judgement } from "./judge.ts";

export interface Choice {
  /** What it restores. */
  readonly description: string;
  /** They select it, in place of the flags that selected the refused point. */
  readonly flags: Readonly<Record<string, string | number>>;
}

export class Refusal extends Error {
  override readonly name: string = "Refusal";
  readonly choices: readonly Choice[];
  /** False if the target is merely ambiguous. */
  readonly isBad: boolean;
  readonly judgement: Judgement | undefined;

  constructor(message: string, choices: readonly Choice[], options: RefusalOptions = {}) {
    super(message, options);
    this.choices = choices;
    this.isBad = options.isBad ?? true;
    this.judgement = options.judgement;
  }
}

type RefusalOptions = ErrorOptions & Partial<Pick<Refusal, "isBad" | "judgement">>;

/** @param what - names the restore point. */
export function refusalOf(what: string, judgement: Judgement, choices: readonly Choice[]): Refusal {
  return new Refusal(`${what} is ${describeJudgement(judgement)}`, choices, { judgement });
}

export function describeJudgement({ verdict, reason }: Judgement): string {
  return verdict === "good" ? verdict : `${verdict}: ${reason}`;
}

/** The refusal that `error` is, or that caused it. */
export function refusalIn(error: unknown): Refusal | undefined {
  if (error instanceof Refusal) return error;
  return error instanceof Error ? refusalIn(error.cause) : undefined;
}
