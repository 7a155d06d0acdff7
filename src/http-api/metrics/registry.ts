/**
 * Renders the Prometheus text format 0.0.4. Each metric is a function that is called at scrape time, so the hot path
 * only increments a field. As in Go's client library, metrics are sorted by name, and a labelled metric is omitted
 * until it has a sample.
 */
import { assert } from "../../base/assert.ts";
import type { Histogram } from "../../base/histogram.ts";

export type Labels = Readonly<Record<string, string>>;

/** One line of a metric. */
export interface Sample {
  readonly labels?: Labels;
  readonly value: number;
}

/** The histogram for one set of labels. */
export interface Distribution {
  readonly labels?: Labels;
  readonly histogram: Histogram;
}

export interface Summary {
  /** Quantile, such as `0.5`, → seconds. */
  readonly quantiles: ReadonlyMap<string, number>;
  readonly sum: number;
  readonly count: number;
}

/** What the reader of the metrics may see. */
export interface Scrape {
  readonly showsPrefixes: boolean;
}

type ReadSamples = (scrape: Scrape) => number | readonly Sample[];

/** A metric as it was registered. */
export interface MetricDefinition {
  readonly name: string;
  readonly type: "counter" | "gauge" | "histogram" | "summary";
  readonly help: string;
  readonly read: (scrape: Scrape) => unknown;
}

interface Metric extends MetricDefinition {
  /** The HELP and TYPE lines. */
  readonly head: string;
  /** The sample lines; empty if there are no samples. */
  readonly lines: (scrape: Scrape) => string;
}

export const contentType = "text/plain; version=0.0.4; charset=utf-8; escaping=underscores";

export class MetricsRegistry {
  readonly #metrics: Metric[] = [];
  #isSorted = true;

  counter(name: string, help: string, read: ReadSamples): void {
    this.#add({ name, type: "counter", help, read }, (scrape) => samples(name, read(scrape)));
  }

  gauge(name: string, help: string, read: ReadSamples): void {
    this.#add({ name, type: "gauge", help, read }, (scrape) => samples(name, read(scrape)));
  }

  histogram(name: string, help: string, read: () => Histogram | readonly Distribution[]): void {
    this.#add({ name, type: "histogram", help, read }, () => {
      const found = read();
      if ("observe" in found) return distribution(name, { histogram: found });
      return found.map((one) => distribution(name, one)).join("");
    });
  }

  summary(name: string, help: string, read: () => Summary): void {
    this.#add({ name, type: "summary", help, read }, () => {
      const { quantiles, sum, count } = read();
      const lines = [...quantiles].map(([quantile, value]) => line(name, `quantile="${quantile}"`, value));
      return `${lines.join("")}${line(`${name}_sum`, "", sum)}${line(`${name}_count`, "", count)}`;
    });
  }

  /** Renders all metrics, or only the samples of those whose names start with one of `prefixes`. */
  text(prefixes?: readonly string[], scrape: Scrape = { showsPrefixes: false }): string {
    if (!this.#isSorted) this.#metrics.sort((one, other) => (one.name < other.name ? -1 : 1));
    this.#isSorted = true;
    let text = "";
    for (const { name, head, lines } of this.#metrics) {
      if (prefixes?.some((prefix) => name.startsWith(prefix)) === false) continue;
      const body = lines(scrape);
      if (body !== "") text += prefixes === undefined ? head + body : body;
    }
    return text;
  }

  /** Every registered metric, including those without samples. */
  definitions(): readonly MetricDefinition[] {
    return this.#metrics;
  }

  #add(definition: MetricDefinition, lines: Metric["lines"]): void {
    const { name, type, help } = definition;
    assert(!this.#metrics.some((metric) => metric.name === name), "a metric is registered once");
    const escaped = help.replaceAll("\\", String.raw`\\`).replaceAll("\n", String.raw`\n`);
    this.#metrics.push({ ...definition, head: `# HELP ${name} ${escaped}\n# TYPE ${name} ${type}\n`, lines });
    this.#isSorted = false;
  }
}

function samples(name: string, read: number | readonly Sample[]): string {
  if (typeof read === "number") return line(name, "", read);
  return read.map(({ labels, value }) => line(name, labelText(labels), value)).join("");
}

function distribution(name: string, { labels, histogram }: Distribution): string {
  const own = labelText(labels);
  const before = own === "" ? "" : `${own},`;
  let text = "";
  let cumulativeCount = 0;
  const bounds = boundTexts(histogram.bounds);
  for (let index = 0; index < bounds.length; index++) {
    cumulativeCount += histogram.counts[index];
    text += line(`${name}_bucket`, before + bounds[index], cumulativeCount);
  }
  text += line(`${name}_bucket`, `${before}le="+Inf"`, histogram.count);
  return text + line(`${name}_sum`, own, histogram.sum) + line(`${name}_count`, own, histogram.count);
}

const textsOfBounds = new WeakMap<readonly number[], readonly string[]>();

function boundTexts(bounds: readonly number[]): readonly string[] {
  let texts = textsOfBounds.get(bounds);
  if (texts === undefined) {
    texts = bounds.map((bound) => `le="${goNumber(bound)}"`);
    textsOfBounds.set(bounds, texts);
  }
  return texts;
}

function line(name: string, labels: string, value: number): string {
  return labels === "" ? `${name} ${goNumber(value)}\n` : `${name}{${labels}} ${goNumber(value)}\n`;
}

/**
 * Caches the text of label objects that are reused across scrapes. Most lines are for gRPC methods, whose labels never
 * change.
 */
const labelTexts = new WeakMap<Labels, string>();

/** Labels are sorted by name, as in Go's client library. */
function labelText(labels: Labels | undefined): string {
  if (labels === undefined) return "";
  const known = labelTexts.get(labels);
  if (known !== undefined) return known;
  const text = Object.keys(labels)
    .sort()
    .map((key) => `${key}="${escapeValue(labels[key])}"`)
    .join(",");
  labelTexts.set(labels, text);
  return text;
}

function escapeValue(value: string): string {
  if (!/[\\"\n]/.test(value)) return value;
  return value
    .replaceAll("\\", String.raw`\\`)
    .replaceAll('"', String.raw`\"`)
    .replaceAll("\n", String.raw`\n`);
}

/**
 * Formats a number like Go's `strconv.FormatFloat(value, 'g', -1, 64)`: with an exponent from a million up and below
 * 0.0001. Histogram bounds are labels, so their text must match upstream's.
 */
export function goNumber(value: number): string {
  if (Number.isNaN(value)) return "NaN";
  if (!Number.isFinite(value)) return value > 0 ? "+Inf" : "-Inf";
  const size = Math.abs(value);
  if (value === 0 || (size >= 1e-4 && size < 1e6)) return String(value);
  const [digits, exponent] = value.toExponential().split("e");
  return `${digits}e${exponent[0]}${exponent.slice(1).padStart(2, "0")}`;
}
