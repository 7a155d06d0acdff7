/** The server's feature gates of etcd 3.6 and 3.7: `--feature-gates=A=true,B=false`, and the 3.5 flags that became gates. */
import { bool } from "./values.ts";

interface Gate {
  readonly default: boolean;
  readonly stage: "ALPHA" | "BETA";
  /** The 3.5 flag that set the same thing. */
  readonly formerFlag?: string;
}

export const gates = {
  StopGRPCServiceOnDefrag: {
    default: false,
    stage: "ALPHA",
    formerFlag: "experimental-stop-grpc-service-on-defrag",
  },
  InitialCorruptCheck: { default: false, stage: "ALPHA", formerFlag: "experimental-initial-corrupt-check" },
  CompactHashCheck: { default: false, stage: "ALPHA", formerFlag: "experimental-compact-hash-check-enabled" },
  /** Has no effect: a transaction's checks read the store in place and never copy a buffer. */
  TxnModeWriteWithSharedBuffer: {
    default: true,
    stage: "BETA",
    formerFlag: "experimental-txn-mode-write-with-shared-buffer",
  },
  LeaseCheckpoint: { default: false, stage: "ALPHA", formerFlag: "experimental-enable-lease-checkpoint" },
  LeaseCheckpointPersist: {
    default: false,
    stage: "ALPHA",
    formerFlag: "experimental-enable-lease-checkpoint-persist",
  },
  SetMemberLocalAddr: { default: false, stage: "ALPHA" },
  FastLeaseKeepAlive: { default: true, stage: "BETA" },
  PriorityRequest: { default: false, stage: "ALPHA" },
} as const satisfies Record<string, Gate>;

export type GateName = keyof typeof gates;
export type GateValues = Record<GateName, boolean>;

/** For a unit or chart. Unlike `ETCD_FEATURE_GATES`, it conflicts with no flag, and the operator's settings override it gate by gate. */
export const defaultGatesVariable = "QUORATE_DEFAULT_FEATURE_GATES";

const gateNames = Object.keys(gates) as GateName[];

/**
 * Parses `--feature-gates`. `AllAlpha` and `AllBeta` set every gate of a stage; an explicitly named gate overrides
 * them.
 *
 * @throws {Error} with etcd's text.
 */
export function parseFeatureGates(text: string): Partial<GateValues> {
  const explicit: Partial<GateValues> = {};
  const stages: Partial<GateValues> = {};
  for (const [name, on] of namedValues(text)) {
    if (name === "AllAlpha" || name === "AllBeta") {
      const stage = name === "AllAlpha" ? "ALPHA" : "BETA";
      for (const gate of gateNames) if (gates[gate].stage === stage) stages[gate] = on;
    } else if (Object.hasOwn(gates, name)) {
      explicit[name as GateName] = on;
    } else {
      throw new Error(`unrecognized feature gate: ${name}`);
    }
  }
  return { ...stages, ...explicit };
}

function namedValues(text: string): [string, boolean][] {
  return text
    .split(",")
    .filter((item) => item.trim() !== "")
    .map((item) => {
      const equals = item.indexOf("=");
      const name = (equals < 0 ? item : item.slice(0, equals)).trim();
      if (equals < 0) throw new Error(`missing bool value for ${name}`);
      return [name, parseBool(name, item.slice(equals + 1).trim())];
    });
}

/**
 * All gates for the metrics, including `AllAlpha` and `AllBeta`, sorted by name.
 *
 * @param featureGates - already validated.
 */
export function gatesForMetrics(
  values: GateValues,
  featureGates: string,
): { readonly name: string; readonly stage: string; readonly enabled: boolean }[] {
  const given = new Map(namedValues(featureGates));
  return [
    { name: "AllAlpha", stage: "ALPHA", enabled: given.get("AllAlpha") === true },
    { name: "AllBeta", stage: "BETA", enabled: given.get("AllBeta") === true },
    ...[...gateNames].sort().map((name) => ({ name, stage: gates[name].stage, enabled: values[name] })),
  ];
}

/**
 * Formats the gates that were set as etcd logs them: `FastLeaseKeepAlive=false,PriorityRequest=true`. Sorted by name,
 * and including every gate of a stage that was set.
 *
 * @param values - the result of {@link resolveGates} for the same arguments.
 */
export function formatGates(values: GateValues, featureGates: string, given: ReadonlyMap<string, unknown>): string {
  const text = new Map(namedValues(featureGates));
  for (const name of gateNames) {
    const { stage, formerFlag = "" }: Gate = gates[name];
    const isSet = text.has(name) || text.has(stage === "ALPHA" ? "AllAlpha" : "AllBeta") || given.has(formerFlag);
    if (isSet) text.set(name, values[name]);
  }
  return [...text]
    .map(([name, on]) => `${name}=${on}`)
    .sort()
    .join(",");
}

function parseBool(name: string, value: string): boolean {
  try {
    return bool.parse(value);
  } catch {
    throw new Error(
      `invalid value of ${name}=${value}, err: strconv.ParseBool: parsing ${JSON.stringify(value)}: invalid syntax`,
    );
  }
}

/**
 * The gates after `--feature-gates` and the 3.5 flags that were given.
 *
 * @param given - flags that were set, by name, with their values.
 * @param defaults - from {@link defaultGatesVariable}.
 * @throws {Error} when a gate and its 3.5 flag are both set, or a gate needs another.
 */
export function resolveGates(featureGates: string, given: ReadonlyMap<string, unknown>, defaults = ""): GateValues {
  const values = Object.fromEntries(gateNames.map((name) => [name, gates[name].default])) as GateValues;
  const chosen = parseFeatureGates(featureGates);
  Object.assign(values, parseFeatureGates(defaults), chosen);
  for (const name of gateNames) {
    const gate: Gate = gates[name];
    if (gate.formerFlag === undefined || !given.has(gate.formerFlag)) continue;
    const flagValue = given.get(gate.formerFlag) === true;
    if (featureGates.includes(name)) {
      const setting = `--feature-gates=${name}=${values[name]}`;
      throw new Error(
        `cannot specify both flags: --${gate.formerFlag}=${flagValue} and ${setting} at the same time, please just use ${setting}`,
      );
    }
    values[name] = flagValue;
  }
  if (values.LeaseCheckpointPersist && !values.LeaseCheckpoint) {
    throw new Error("enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint");
  }
  return values;
}
