/**
 * Reads the messages of one Go package of Kubernetes. `generated.proto` has the field numbers and types; JSON names, inlining
 * and omission rules exist only in the Go struct tags. The two are joined by field number.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

export interface ProtoField {
  readonly number: number;
  /** The JSON name; empty for an inline struct, `.` for the items of a type that JSON writes as a bare array. */
  readonly name: string;
  /** `?` for omitempty, `!` for omitzero, or empty. */
  readonly omission: string;
  /** `[]`, `{}`, `*` or empty. */
  readonly shape: string;
  /** A scalar type, or the full protobuf name of a message. */
  readonly type: string;
}

export interface GoPackage {
  /** Such as `k8s.io.api.apps.v1`. */
  readonly protoName: string;
  readonly messages: ReadonlyMap<string, readonly ProtoField[]>;
  /** Undefined for a package that registers no API group. */
  readonly group: string | undefined;
}

interface GoField {
  readonly json: string;
  readonly isPointer: boolean;
}

const scalars = new Set(["string", "bool", "int32", "int64", "bytes"]);

/** @param opaque - messages whose JSON form is not derived from their fields. */
export function readGoPackage(directory: string, opaque: ReadonlySet<string>): GoPackage {
  const proto = readFileSync(join(directory, "generated.proto"), "utf8").replace(/^\s*\/\/.*$/gm, "");
  const protoName = /^package (\S+);/m.exec(proto)?.[1] ?? "";
  const source = goSource(directory);
  const messages = new Map<string, ProtoField[]>();
  for (const [, message, body] of proto.matchAll(/^message (\w+) \{([^}]*)\}/gm)) {
    if (opaque.has(`${protoName}.${message}`)) continue;
    const isArray = new RegExp(`^type ${message} \\[\\]`, "m").test(source);
    const tags = isArray ? undefined : structFields(directory, source, message);
    const fields: ProtoField[] = [];
    for (const match of body.matchAll(/^\s*(?:(optional|repeated) (\S+)|map<string, (\S+)>) \w+ = (\d+);/gm)) {
      const [, label, single, mapped, number] = match;
      const written = single ?? mapped;
      const isLocal = !scalars.has(written) && !written.includes(".");
      const type = isLocal ? `${protoName}.${written}` : written.replace(/^\./, "");
      const tag = isArray ? { json: ".", isPointer: false } : tags?.get(Number(number));
      if (tag === undefined) throw new Error(`${protoName}.${message}: no Go field has the number ${number}`);
      const [name, ...options] = tag.json.split(",");
      const omission = options.includes("omitzero") ? "!" : options.includes("omitempty") ? "?" : "";
      const shape = label === "repeated" ? "[]" : mapped !== undefined ? "{}" : tag.isPointer ? "*" : "";
      if (name !== "-") fields.push({ number: Number(number), name, omission, shape, type });
    }
    messages.set(message, fields);
  }
  return { protoName, messages, group: /^const GroupName = "(.*)"/m.exec(source)?.[1] };
}

function goSource(directory: string): string {
  const names = readdirSync(directory).filter((name) => name.endsWith(".go") && !/generated|_test\.go$/.test(name));
  return names.map((name) => readFileSync(join(directory, name), "utf8")).join("\n");
}

function structFields(directory: string, source: string, type: string): Map<number, GoField> {
  const definition = new RegExp(`^type ${type} (\\w+)\\.(\\w+)$`, "m").exec(source);
  if (definition !== null) {
    const path = new RegExp(`\\b${definition[1]} "k8s\\.io/api/(\\S+)"`).exec(source)?.[1];
    if (path === undefined) return new Map();
    const other = join(directory, "..", "..", path);
    return structFields(other, goSource(other), definition[2]);
  }
  const body = new RegExp(`^type ${type} struct \\{$([^]*?)^\\}`, "m").exec(source)?.[1] ?? "";
  const fields = new Map<number, GoField>();
  for (const [, declaration, tags] of body.matchAll(/^\t([^/`\n]+)`([^`]*)`/gm)) {
    const number = /protobuf:"\w+,(\d+)/.exec(tags)?.[1];
    const words = declaration.trim().split(/\s+/);
    const json = /json:"([^"]*)"/.exec(tags)?.[1] ?? (words.length > 1 ? words[0] : "");
    if (number !== undefined) fields.set(Number(number), { json, isPointer: words.at(-1)?.startsWith("*") === true });
  }
  return fields;
}
