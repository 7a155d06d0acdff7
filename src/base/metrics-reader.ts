/** Reads the Prometheus text format (version 0.0.4), as far as etcd uses it. */
import type { Distribution } from "./distribution.ts";

type Labels = Readonly<Record<string, string>>;

export interface Sample {
  readonly labels: Labels;
  readonly value: number;
}

const sampleLine = /^([a-zA-Z_:][\w:]*)(?:\{(.*)\})? (\S+)(?: -?\d+)?$/;
const labelPair = /(\w+)="((?:[^"\\]|\\.)*)"/g;

export class Metrics {
  readonly text: string;
  /** Labels are parsed on demand: most samples are never read. */
  readonly #lines = new Map<string, { readonly labels: string; readonly value: number }[]>();

  /** Ignores comments, lines in another syntax, and values that are not finite. */
  constructor(text: string) {
    this.text = text;
    for (const line of text.split("\n")) {
      const [, name, labels = "", number] = sampleLine.exec(line) ?? [];
      const value = Number(number);
      if (!Number.isFinite(value)) continue;
      const lines = this.#lines.get(name);
      if (lines === undefined) this.#lines.set(name, [{ labels, value }]);
      else lines.push({ labels, value });
    }
  }

  /** @param wanted - labels that a sample must have. */
  samples(name: string, wanted: Labels = {}): Sample[] {
    return (this.#lines.get(name) ?? [])
      .map(({ labels, value }) => ({ labels: parseLabels(labels), value }))
      .filter(({ labels }) => Object.entries(wanted).every(([label, value]) => labels[label] === value));
  }

  /** The sum of the matching samples; undefined if there is none. */
  value(name: string, wanted?: Labels): number | undefined {
    const samples = this.samples(name, wanted);
    return samples.length === 0 ? undefined : samples.reduce((sum, { value }) => sum + value, 0);
  }

  /** `wanted` must select one histogram. It is empty if the metric is missing. */
  distribution(name: string, wanted?: Labels): Distribution {
    const buckets = this.samples(`${name}_bucket`, wanted).filter(({ labels }) => labels["le"] !== "+Inf");
    return {
      bounds: buckets.map(({ labels }) => Number(labels["le"])),
      counts: buckets.map(({ value }, index) => value - (index === 0 ? 0 : buckets[index - 1].value)),
      count: this.value(`${name}_count`, wanted) ?? 0,
      sum: this.value(`${name}_sum`, wanted) ?? 0,
    };
  }
}

function parseLabels(text: string): Labels {
  const pairs = [...text.matchAll(labelPair)].map(([, name, value]) => [
    name,
    value.replace(/\\(.)/g, (_, escaped: string) => (escaped === "n" ? "\n" : escaped)),
  ]);
  return Object.fromEntries(pairs) as Labels;
}
