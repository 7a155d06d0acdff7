/** JSON values whose integers keep all 64 bits. */
import { terminalText } from "../../base/terminal-text.ts";

/** An integer beyond 2^53 is a bigint. */
export type Json = null | boolean | number | bigint | string | readonly Json[] | JsonObject;
export interface JsonObject {
  readonly [name: string]: Json | undefined;
}

/** Deeper values are not decoded, because the functions that print them are recursive. */
export const depthMax = 200;

export function isObject(value: Json | undefined): value is JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** The value at a path of field names, if there is one. */
export function fieldAt(value: Json | undefined, ...path: readonly string[]): Json | undefined {
  return path.reduce((parent, name) => (isObject(parent) ? parent[name] : undefined), value);
}

/** The string at a path; empty if there is none. */
export function stringAt(value: Json | undefined, ...path: readonly string[]): string {
  const found = fieldAt(value, ...path);
  return typeof found === "string" ? found : "";
}

/** The array at a path; empty if there is none. */
export function arrayAt(value: Json | undefined, ...path: readonly string[]): readonly Json[] {
  const found = fieldAt(value, ...path);
  return Array.isArray(found) ? (found as readonly Json[]) : [];
}

export function integer(value: bigint): number | bigint {
  return Number.isSafeInteger(Number(value)) ? Number(value) : value;
}

const largeInteger = /^-?\d{16,20}$/;
const tokens = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** @throws {Error} for invalid JSON and for nesting beyond {@link depthMax}. */
export function parseJson(text: string): Json {
  const parsed = JSON.parse(text) as Json;
  if (isDeeper(parsed, depthMax)) throw new Error(`nested deeper than ${depthMax} levels`);
  if (!/\d{16}/.test(text)) return parsed;
  const marker = markerAbsentFrom(JSON.stringify(parsed));
  const marked = text.replace(tokens, (token) => (largeInteger.test(token) ? `"${marker}${token}"` : token));
  return JSON.parse(marked, (_, value: unknown) =>
    typeof value === "string" && value.startsWith(marker) ? integer(BigInt(value.slice(marker.length))) : value,
  ) as Json;
}

function isDeeper(value: Json | undefined, levels: number): boolean {
  if (typeof value !== "object" || value === null) return false;
  return levels === 0 || Object.values(value).some((child: Json | undefined) => isDeeper(child, levels - 1));
}

/** `JSON.stringify` that writes a bigint as an exact number. The result is safe for a terminal. */
export function jsonText(value: unknown, indent?: number): string {
  const write = (marker: string): string =>
    JSON.stringify(value, (_, each: unknown) => (typeof each === "bigint" ? `${marker}${each}` : each), indent);
  const marker = markerAbsentFrom(write(""));
  return terminalText(write(marker).replace(new RegExp(`"${marker}(-?\\d+)"`, "g"), "$1"));
}

/** A large integer passes through the built-in JSON functions as a string with this prefix. */
function markerAbsentFrom(json: string): string {
  const taken = new Set(json.match(/bigint\d+:/g));
  for (let index = 0; ; index++) if (!taken.has(`bigint${index}:`)) return `bigint${index}:`;
}
