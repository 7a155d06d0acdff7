/**
 * The protobuf schema of Kubernetes' built-in kinds, parsed on demand from the generated table. Each line is one message:
 *
 *     apps/v1.Deployment 1:metadata?=meta.ObjectMeta 2:spec?=DeploymentSpec
 *     field = NUMBER ":" JSON-NAME [ "?" omitempty | "!" omitzero ] "=" [ "[]" | "{}" | "*" ] TYPE
 *
 * A type is a scalar, `@Name` for a message with its own JSON form, or a message; without a dot, one of the same package.
 */
import { schemaTable } from "./schema-table.ts";

export interface Field {
  /** Empty for an inline struct; `.` if the message is written as this field alone. */
  readonly name: string;
  readonly omission: "" | "?" | "!";
  /** Value, pointer, list, or map with string keys. */
  readonly shape: "" | "*" | "[]" | "{}";
  readonly type: string;
}

/** Fields by number. */
export type Message = ReadonlyMap<number, Field>;

const parsed = new Map<string, Message>();
let lines: ReadonlyMap<string, string> | undefined;

/** @param name - `apiVersion.Kind`, or the type of a field. */
export function messageNamed(name: string): Message | undefined {
  lines ??= new Map(
    schemaTable()
      .split("\n")
      .map((line) => [line.split(" ", 1)[0], line]),
  );
  const line = lines.get(name);
  if (line !== undefined && !parsed.has(name)) parsed.set(name, parseMessage(name, line));
  return parsed.get(name);
}

function parseMessage(message: string, line: string): Message {
  const ownPackage = message.slice(0, message.lastIndexOf(".") + 1);
  const fields = new Map<number, Field>();
  for (const [, number, name, omission, shape, type] of line.matchAll(
    / (\d+):([^?!=]*)([?!]?)=(\[\]|\{\}|\*|)(\S+)/g,
  )) {
    const isLocal = /^[A-Z]\w*$/.test(type);
    fields.set(Number(number), { name, omission, shape, type: isLocal ? ownPackage + type : type } as Field);
  }
  return fields;
}
