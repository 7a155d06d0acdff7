/** Measures one operation at a time: its duration, each member's CPU time and memory, and what a probe client sees. */
import type { Client } from "../../src/client/tools/client.ts";
import { format, mebibytes, print } from "../report.ts";
import type { Measured, Member, MemberUsage } from "./member.ts";
import { probe } from "./probe.ts";

const sampleMs = 50;
const header = [
  "phase",
  "s",
  "CPU s",
  "disk read MiB",
  "anon MiB",
  "peak",
  "RSS MiB",
  "peak",
  "stall ms",
  "failures",
  "elections",
  "MiB/s",
];

/** Prints the phases that `run` measures, then stops the members and removes their data. */
export async function measurePhases(members: readonly Member[], run: (phases: Phases) => Promise<void>): Promise<void> {
  const phases = new Phases();
  try {
    await run(phases);
  } finally {
    phases.print();
    for (const member of members) {
      await member.stop();
      member.removeData();
    }
  }
}

export class Phases {
  /** By phase, the sum over its processes. */
  readonly cpuSeconds = new Map<string, number>();
  readonly #lines = [header];

  /** A failed operation is reported in its line. @param prober - undefined if no member serves clients meanwhile. */
  async measure(
    name: string,
    members: readonly Measured[],
    prober: Client | undefined,
    operation: () => Promise<unknown>,
    processedBytes = NaN,
  ): Promise<void> {
    const meters = members.map((member) => new Meter(member));
    const sampler = setInterval(() => meters.forEach((meter) => meter.sample()), sampleMs);
    let isDone = false;
    const probing = prober && probe(prober, () => isDone);
    const started = performance.now();
    const outcome = await operation().then(
      () => "",
      (error: unknown) => ` FAILED: ${String(error)}`,
    );
    const seconds = (performance.now() - started) / 1000;
    isDone = true;
    clearInterval(sampler);
    const usages = meters.map((meter) => meter.figures());
    this.cpuSeconds.set(
      name,
      usages.reduce((sum, [cpuSeconds]) => sum + Number(cpuSeconds), 0),
    );
    const seen = await probing;
    const probed = seen ? [seen.stallMs.toFixed(0), String(seen.failures), String(seen.elections)] : ["-", "-", "-"];
    if (outcome !== "") process.exitCode = 1;
    members.forEach((member, index) => {
      const line = [
        `${name}${members.length > 1 ? `: ${member.name}` : ""}${outcome}`,
        seconds.toFixed(1),
        ...usages[index],
        ...probed,
        format(processedBytes / 2 ** 20 / seconds),
      ];
      this.#lines.push(line);
      console.error(`  ${line.join("  ")}`);
    });
  }

  print(): void {
    print(this.#lines);
  }
}

class Meter {
  readonly #member: Measured;
  readonly #before: MemberUsage;
  #anonymousPeak = 0;
  #residentPeak = 0;

  constructor(member: Measured) {
    this.#member = member;
    this.#before = this.sample();
  }

  sample(): MemberUsage {
    const usage = this.#member.usage();
    this.#anonymousPeak = Math.max(this.#anonymousPeak, usage.anonymousBytes);
    this.#residentPeak = Math.max(this.#residentPeak, usage.residentBytes);
    return usage;
  }

  figures(): string[] {
    const now = this.sample();
    const read = now.diskReadBytes - this.#before.diskReadBytes;
    const sizes = [read, now.anonymousBytes, this.#anonymousPeak, now.residentBytes, this.#residentPeak];
    return [
      (now.cpuSeconds - this.#before.cpuSeconds).toFixed(2),
      ...sizes.map((bytes) => (Number.isNaN(bytes) ? "-" : mebibytes(bytes))),
    ];
  }
}
