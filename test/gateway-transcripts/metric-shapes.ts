/** Parses the Prometheus text format into metric definitions, without their values. */

export interface Shape {
  readonly type: string;
  /** Omitted for Go runtime metrics, which quorate approximates and describes differently. */
  readonly help?: string;
  readonly labels?: readonly string[];
  readonly bounds?: readonly string[];
}

export function shapesOf(text: string): Map<string, Shape> {
  const shapes = new Map<string, Shape>();
  for (const section of text.split(/^# HELP /m).slice(1)) {
    const [helpLine, typeLine, ...lines] = section.split("\n");
    const [name, type] = typeLine.replace("# TYPE ", "").split(" ");
    const labels = new Set<string>();
    const bounds = new Set<string>();
    for (const line of lines) {
      for (const [, label, value] of line.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)) {
        if (label === "le") bounds.add(value);
        else if (label !== "quantile") labels.add(label);
      }
    }
    shapes.set(name, {
      type,
      ...(name.startsWith("go_") ? {} : { help: helpLine.slice(name.length + 1) }),
      ...(labels.size > 0 ? { labels: [...labels].sort() } : {}),
      ...(bounds.size > 0 ? { bounds: [...bounds] } : {}),
    });
  }
  return shapes;
}
