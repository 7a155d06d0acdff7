/**
 * A one-line description of a disk, which the operator copies between terminals:
 *
 *     quorate-disk:<CRC-32C of the rest, 8 hex digits>:<JSON in base64url>
 */
import { updateCrc32c } from "../../base/crc32c.ts";
import type { Source } from "./source.ts";

const prefix = "quorate-disk:";

export function isDiskDescriptor(text: string): boolean {
  return text.trimStart().startsWith(prefix);
}

export function formatDiskDescriptor(source: Source): string {
  const json = JSON.stringify(source, (_key, value: unknown) =>
    typeof value === "bigint" ? { id: value.toString(16) } : value,
  );
  const body = Buffer.from(json, "utf8").toString("base64url");
  return `${prefix}${checksum(body)}:${body}`;
}

/** @throws {Error} when a part of the line is missing. */
export function parseDiskDescriptor(text: string): Source {
  // Terminals break long lines.
  const [sum, body = ""] = text.replace(/\s/g, "").slice(prefix.length).split(":");
  if (checksum(body) !== sum) {
    throw new Error("the disk descriptor is not complete: copy all of it, from quorate-disk: to its end");
  }
  const source = JSON.parse(Buffer.from(body, "base64url").toString("utf8"), (_key, value: unknown) => {
    if (typeof value !== "object" || value === null) return value;
    const { id } = value as { id?: unknown };
    return typeof id === "string" && Object.keys(value).length === 1 ? BigInt(`0x${id}`) : value;
  }) as Source;
  return { ...source, isHere: false };
}

function checksum(body: string): string {
  return updateCrc32c(0, Buffer.from(body, "latin1")).toString(16).padStart(8, "0");
}
