/** Chooses the memory limit: `--quorate-memory-limit`, otherwise the lower of `GOMEMLIMIT` and the cgroup limit. */
import { variableText } from "../../base/user-text.ts";
import type { ValueKind } from "./values.ts";

/** A lower value of the flag most likely lacks its unit. */
const flagBytesMin = 32 << 20;
const sizeForm = "a size such as 512MiB or 2GiB";

export interface MemoryLimit {
  /** Undefined: no limit. */
  readonly bytes: number | undefined;
  readonly source: "--quorate-memory-limit" | "GOMEMLIMIT" | "cgroup" | "none";
  readonly warnings: readonly string[];
}

export const memoryLimitFlag: ValueKind<string> = {
  isBoolean: false,
  fileType: "string",
  parse(text) {
    const bytes = parseSize(text);
    if (text === "" || (bytes !== undefined && bytes >= flagBytesMin)) return text;
    throw new Error(`must be "off" or ${sizeForm}, and at least 32MiB`);
  },
};

/** Go's syntax for `GOMEMLIMIT`, and also Kubernetes' `512Mi`. @returns Infinity for no limit; undefined when malformed. */
function parseSize(text: string): number | undefined {
  if (text === "off") return Infinity;
  const match = /^(\d+)(?:([KMGT])i)?B?$/.exec(text);
  if (match === null) return undefined;
  const [, digits, unit = "B"] = match;
  const bytes = Number(digits) * 1024 ** "BKMGT".indexOf(unit);
  return Number.isSafeInteger(bytes) ? bytes : Infinity;
}

export function chooseMemoryLimit(flag: string, goMemLimit = "", cgroupBytes = Infinity): MemoryLimit {
  const warnings: string[] = [];
  const limit = (bytes: number, source: MemoryLimit["source"]): MemoryLimit =>
    bytes === Infinity ? { bytes: undefined, source: "none", warnings } : { bytes, source, warnings };
  const flagBytes = parseSize(flag);
  if (flagBytes !== undefined) {
    if (flagBytes > cgroupBytes)
      warnings.push(`--quorate-memory-limit exceeds the cgroup limit of ${cgroupBytes} bytes`);
    return limit(flagBytes, "--quorate-memory-limit");
  }
  const goBytes = parseSize(variableText(goMemLimit) || "off");
  if (goBytes === undefined) warnings.push(`ignoring GOMEMLIMIT=${JSON.stringify(goMemLimit)}: it is not ${sizeForm}`);
  return goBytes !== undefined && goBytes < cgroupBytes ? limit(goBytes, "GOMEMLIMIT") : limit(cgroupBytes, "cgroup");
}
