/** Reads values from a server's Prometheus metrics. */
export class Metrics {
  readonly #lines: readonly string[];

  constructor(text: string) {
    this.#lines = text.split("\n");
  }

  /** The sum of the series with this name that have all of these labels, such as `operation="listStream"`. */
  sum(name: string, ...labels: readonly string[]): number {
    return this.#lines
      .filter((line) => line.startsWith(`${name}{`) && labels.every((label) => line.includes(label)))
      .reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf(" "))), 0);
  }

  /** Formats a histogram's sample count and its mean in milliseconds. */
  mean(name: string, ...labels: readonly string[]): string {
    const count = this.sum(`${name}_count`, ...labels);
    const sum = this.sum(`${name}_sum`, ...labels);
    return `${count} samples, mean ${count === 0 ? "-" : ((1000 * sum) / count).toFixed(1)} ms`;
  }
}
