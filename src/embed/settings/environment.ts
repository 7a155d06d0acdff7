/** `ETCD_*` environment variables. Each flag has one, which applies if the flag is not set. */
import { messageOf } from "../../base/errors.ts";
import { redactVariable } from "../../base/redact.ts";
import { variableText } from "../../base/user-text.ts";
import type { Logger } from "../../platform/logger.ts";
import { flagNames, type FlagName } from "./flags.ts";
import { parseValue } from "./parse.ts";

/** A flag and its variable are both set: etcd rejects that. */
export class ShadowedVariableError extends Error {
  override readonly name = "ShadowedVariableError";
  readonly variable: string;
  constructor(variable: string) {
    super(
      "conflicting environment variable is shadowed by corresponding command-line flag (either unset environment variable or disable flag))",
    );
    this.variable = variable;
  }
}

/** Variables that are read elsewhere, and so must not be reported as unrecognized. */
const otherVariables = new Set(["ETCD_UNSUPPORTED_ARCH", "ETCD_VERIFY", "ETCD_CONFIG_FILE"]);

/** For each directory setting, the subpath that exists once a member has used the directory. */
const markerPaths: Partial<Record<FlagName, string>> = { "data-dir": "/member", "wal-dir": "" };

export function variableOf(flag: string): string {
  return `ETCD_${flag.toUpperCase().replaceAll("-", "_")}`;
}

/**
 * Adds the values of the environment to `given`.
 *
 * @param exists - whether there is a file or directory of this name.
 * @throws {ShadowedVariableError} when a flag and its variable are both set.
 * @throws {Error} `invalid value "V" for ETCD_X: <reason>`.
 */
export function addEnvironment(
  environment: Readonly<Record<string, string | undefined>>,
  given: Map<FlagName, unknown>,
  log: Logger,
  exists: (path: string) => boolean,
): void {
  const fromCommandLine = new Set(given.keys());
  const known = new Set(flagNames.map(variableOf));
  let failure: Error | undefined;
  if (environment["ETCD_VERSION"]) {
    log.warn("cannot set special environment variable", { key: "ETCD_VERSION", value: environment["ETCD_VERSION"] });
  }
  for (const name of flagNames) {
    const variable = variableOf(name);
    const raw = variable === "ETCD_VERSION" ? "" : (environment[variable] ?? "");
    let value = variableText(raw);
    if (value === "") continue;
    if (fromCommandLine.has(name)) throw new ShadowedVariableError(variable);
    const marker = markerPaths[name];
    if (marker !== undefined && value !== raw && !exists(value + marker) && exists(raw + marker)) {
      // etcd treats quotes and carriage returns as part of the name, so a member that it created must keep that
      // directory.
      log.warn("the name of this member's directory contains quotes or a carriage return, as the variable does", {
        "variable-name": variable,
        directory: raw,
        advice: `stop the member, rename the directory to ${value}, and correct the variable`,
      });
      value = raw;
    }
    try {
      given.set(name, parseValue(name, value));
    } catch (cause) {
      const reason = messageOf(cause);
      failure = new Error(`invalid value ${JSON.stringify(value)} for ${variable}: ${reason}`, { cause });
      continue;
    }
    log.info("recognized and used environment variable", {
      "variable-name": variable,
      "variable-value": redactVariable(variable, value),
    });
  }
  for (const [variable, value] of Object.entries(environment)) {
    if (!variable.startsWith("ETCD_") || known.has(variable) || otherVariables.has(variable)) continue;
    log.warn("unrecognized environment variable", {
      "environment-variable": `${variable}=${redactVariable(variable, value ?? "")}`,
    });
  }
  if (failure !== undefined) throw failure;
}
