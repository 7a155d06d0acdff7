/** Settings that an operator may add to a supplied deployment file, and the feature gates that must result. */
import { parseArguments } from "../../src/embed/settings/parse.ts";
import { resolveSettings } from "../../src/embed/settings/settings.ts";
import { createStderrLogger } from "../../src/platform/node/index.ts";

type Environment = Readonly<Record<string, string>>;

const both = { CompactHashCheck: true, InitialCorruptCheck: true };
const [on, off] = [{ CompactHashCheck: true }, { CompactHashCheck: false }];

export const operatorGates: readonly { args: readonly string[]; env: Environment; gates: object }[] = [
  { args: [], env: {}, gates: on },
  { args: ["--feature-gates=InitialCorruptCheck=true"], env: {}, gates: both },
  { args: ["--feature-gates=CompactHashCheck=false"], env: {}, gates: off },
  { args: ["--experimental-initial-corrupt-check"], env: {}, gates: both },
  { args: ["--experimental-compact-hash-check-enabled"], env: {}, gates: on },
  { args: ["--experimental-compact-hash-check-enabled=false"], env: {}, gates: off },
  { args: [], env: { ETCD_FEATURE_GATES: "InitialCorruptCheck=true" }, gates: both },
  { args: [], env: { ETCD_FEATURE_GATES: "CompactHashCheck=false" }, gates: off },
  { args: [], env: { ETCD_EXPERIMENTAL_COMPACT_HASH_CHECK_ENABLED: "true" }, gates: on },
  { args: [], env: { ETCD_CONFIG_FILE: "/etcd.yml" }, gates: both },
];

/** @throws if a member would reject the settings. */
export function gatesOf(args: readonly string[], environment: Environment): object {
  const readFile = (): string => "feature-gates: InitialCorruptCheck=true\n";
  return resolveSettings(parseArguments(args), { environment, readFile, log: createStderrLogger("fatal") }).gates;
}
