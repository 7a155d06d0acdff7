/** The model of a sequence: who copied whom, and therefore who holds the wrong value. It uses no verdict of the members. */

/** A `declining` member runs quorate, but like release 0.6.0 gives a receiver no hash while it is unverified or a learner. */
export type Program = "quorate" | "declining" | "upstream";

export interface ModelMember {
  readonly name: string;
  program: Program;
  isLearner: boolean;
  isWrong: boolean;
  /** The sender of the snapshot that it holds. */
  source: string | undefined;
  /** It holds a wrong copy, and nothing in the cluster may show that. See the limits in docs/reference/repair.md. */
  isUndetectable: boolean;
  /** A wrong snapshot has replaced its intact rows, which remain a witness. */
  isContradicted?: boolean;
}

export class Lineage {
  readonly members: ModelMember[] = [];
  leader = "m1";
  /** The member whose disk changed the value. It may have left. */
  origin: string | undefined;

  get voters(): ModelMember[] {
    return this.members.filter(({ isLearner }) => !isLearner);
  }

  get wrongCopies(): ModelMember[] {
    return this.members.filter(({ isWrong, source }) => isWrong && source !== undefined);
  }

  /** A wrong copy passes for independent data. On the peer port, an upstream copy always does. */
  get hasTwoWrongVotes(): boolean {
    return this.wrongCopies.some(({ isUndetectable, program }) => isUndetectable || program === "upstream");
  }

  member(name: string): ModelMember {
    return this.members.find((member) => member.name === name)!;
  }

  has(name: string): boolean {
    return this.members.some((member) => member.name === name);
  }

  add(name: string, program: Program, isLearner: boolean): void {
    this.members.push({ name, program, isLearner, isWrong: false, source: undefined, isUndetectable: false });
  }

  remove(name: string): void {
    this.members.splice(this.members.indexOf(this.member(name)), 1);
    this.#markUndetectable();
  }

  /** Its data is then its own, whichever member it once copied. */
  corrupt(name: string): void {
    this.origin = name;
    Object.assign(this.member(name), { isWrong: true, source: undefined });
  }

  copyLeader(name: string, isNew: boolean): void {
    const { isWrong, isUndetectable } = this.member(this.leader);
    const receiver = this.member(name);
    const hadIntactRows = !receiver.isWrong && !isNew && receiver.program !== "upstream";
    receiver.isContradicted = isWrong && !this.hasTwoWrongVotes && (hadIntactRows || receiver.isContradicted === true);
    Object.assign(receiver, { isWrong, isUndetectable, source: this.leader });
    this.#markUndetectable(isNew ? this.leader : undefined);
  }

  /** An upstream member forgets that it received a snapshot. */
  restart(name: string): void {
    const member = this.member(name);
    member.isUndetectable ||= member.program === "upstream" && this.wrongCopies.includes(member);
  }

  /** @param sender - has just sent a new member a snapshot. It does not pass on its dispute, so its replaced rows are no witness. */
  #markUndetectable(sender?: string): void {
    const { wrongCopies, hasTwoWrongVotes } = this;
    const hasWitness = this.members.some(
      ({ name, isWrong, isLearner, program, isContradicted }) =>
        (!isWrong || (isContradicted === true && name !== sender)) && (!isLearner || program === "quorate"),
    );
    for (const copy of wrongCopies)
      copy.isUndetectable ||= copy.program !== "upstream" && (!hasWitness || hasTwoWrongVotes);
  }
}
