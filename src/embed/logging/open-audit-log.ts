/** Starts the audit log that the flags describe. */
import { createHash } from "node:crypto";
import { resolve } from "node:path";
import { AuditLog } from "../../audit/audit-log.ts";
import { messageOf } from "../../base/errors.ts";
import { loadUserText } from "../../platform/node/user-file.ts";
import type { Platform } from "../../platform/platform.ts";
import { parseAuditRules } from "../settings/audit-rules.ts";
import type { FlagValues } from "../settings/flags.ts";
import { AuditFile } from "./audit-file.ts";
import { type LogRotation, parseLogRotation } from "./log-rotation.ts";

const defaultRotatedFiles = 10;
const rotationFields = ["maxsize", "maxbackups", "maxage", "localtime", "compress"];

/** Undefined without `--quorate-audit-log`. @throws {Error} for invalid flags or rules, or a path that cannot be used. */
export async function openAuditLog(values: FlagValues, platform: Platform): Promise<AuditLog | undefined> {
  const { "quorate-audit-log": path, "quorate-audit-rules": rulesPath, "quorate-audit-strict": isStrict } = values;
  if (path === "") {
    const names = ["quorate-audit-rules", "quorate-audit-strict", "quorate-audit-rotation"] as const;
    const given = names.find((name) => Boolean(values[name]));
    if (given !== undefined) throw new Error(`--${given} requires --quorate-audit-log`);
    return undefined;
  }
  if (["stdout", "stderr", "-"].includes(path)) throw new Error(`--quorate-audit-log must name a file, not ${path}`);
  if (values["log-outputs"].some((output) => resolve(output) === resolve(path))) {
    throw new Error("--quorate-audit-log must not be one of --log-outputs");
  }
  const rotation = parseAuditRotation(values["quorate-audit-rotation"]);
  const text = rulesPath === "" ? undefined : await loadUserText(rulesPath);
  const { rules, warnings: ruleWarnings } =
    text === undefined ? { rules: [], warnings: [] } : parseAuditRules(text, rulesPath);
  const rulesDigest = text === undefined ? undefined : createHash("sha256").update(text).digest("hex");
  const { clock } = platform;
  const log = platform.log.withCaller("audit/audit-log.ts");
  for (const warning of ruleWarnings) log.warn(warning);
  const sink = await AuditFile.open({ path, rotation, clock, log });
  const audit = new AuditLog({ sink, clock, log, memberName: values.name, isStrict, rules, rulesDigest, ruleWarnings });
  // Strict mode must know before the first request whether the file can be written.
  if (isStrict) await audit.flush();
  return audit;
}

/** The format of `--log-rotation-config-json`, but unknown fields are errors and the number of files is limited by default. */
export function parseAuditRotation(text: string): LogRotation {
  const json = text === "" ? "{}" : text;
  try {
    const rotation = parseLogRotation(json);
    const given = Object.entries((JSON.parse(json) ?? {}) as Record<string, unknown>);
    const unknown = given.find(([name]) => !rotationFields.includes(name.toLowerCase()));
    if (unknown !== undefined) {
      throw new Error(`unknown field ${JSON.stringify(unknown[0])}; the fields are ${rotationFields.join(", ")}`);
    }
    const hasLimit = given.some(([name, value]) => name.toLowerCase() === "maxbackups" && value !== null);
    return hasLimit ? rotation : { ...rotation, maxBackups: defaultRotatedFiles };
  } catch (cause) {
    throw new Error(`--quorate-audit-rotation: ${messageOf(cause)}`, { cause });
  }
}
