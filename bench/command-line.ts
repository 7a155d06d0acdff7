/** Selects the scenario that a command line names or implies, and parses its options. */
import { describeOptions, flag, type Options, parseOptions } from "./options.ts";
import { commonOptions, type ScenarioName, scenarios } from "./scenarios.ts";
import { UsageError } from "./usage-error.ts";

/** Without a name, the first row with a given option selects the scenario. Released command lines depend on this order. */
const impliedBy: readonly (readonly [ScenarioName, options: readonly string[]])[] = [
  ["stalls", ["stalls"]],
  ["matrix", ["matrix", "members", "tls"]],
  ["kubernetes", ["megabytes", "baseline"]],
  ["production", ["generator", "only", "other-node", "json"]],
];
const selectors = { stalls: flag, matrix: flag };

function selectScenario(args: readonly string[]): ScenarioName {
  if (args.length > 0 && !args[0].startsWith("-")) {
    if (Object.hasOwn(scenarios, args[0])) return args[0] as ScenarioName;
    throw new UsageError(`unknown scenario "${args[0]}"; choose from ${Object.keys(scenarios).join(", ")}`);
  }
  const given = new Set(args.map((arg) => arg.split("=")[0]));
  return impliedBy.find(([, options]) => options.some((option) => given.has(`--${option}`)))?.[0] ?? "kubernetes";
}

function optionsOf(name: ScenarioName): Options {
  return { ...scenarios[name].options, ...commonOptions };
}

export function parseCommandLine(args: string[]): { name: ScenarioName; options: Record<string, unknown> } {
  const name = selectScenario(args);
  if (args[0] === name) return { name, options: parseOptions(args.slice(1), optionsOf(name)) };
  // The implied scenarios accept each other's options.
  const ignored = Object.fromEntries(impliedBy.flatMap(([other]) => Object.entries(optionsOf(other))));
  return { name, options: parseOptions(args, { ...selectors, ...optionsOf(name) }, ignored) };
}

export function help(args: readonly string[]): string {
  const name = selectScenario(args);
  const lines = [
    `npm run bench -- ${name} [OPTIONS]`,
    `${scenarios[name].summary}.`,
    "",
    ...describeOptions(optionsOf(name)),
  ];
  const all = Object.entries(scenarios).map(([each, { summary }]) => `  ${each.padEnd(12)}${summary}`);
  return (args[0] === name ? lines : [...lines, "", "Scenarios, each with its own --help:", ...all]).join("\n");
}
