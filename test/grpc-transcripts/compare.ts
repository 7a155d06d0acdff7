/** Normalizes responses for comparison: removes times, sizes, Raft terms and indexes, and sorts unordered lists. */
import type { CallResult, Json } from "./transcript.ts";

type Fields = { [name: string]: Json };

/** Fields that depend on elections, internal entries or page allocation. */
const volatileFields = new Set(["raft_term", "raftTerm", "raftIndex", "raftAppliedIndex", "dbSize", "dbSizeInUse"]);

/** Normalizers by method; each modifies a copy of the response in place. */
const perMethod: readonly (readonly [RegExp, (response: Fields) => void])[] = [
  [
    /\/LeaseTimeToLive$/,
    (response) => {
      if (response["TTL"] !== "-1") delete response["TTL"];
      sort(response, "keys");
    },
  ],
  [/\/LeaseLeases$/, (response) => sort(response, "leases")],
  [/\/Hash$/, (response) => delete response["hash"]],
  [/\/Status$/, (response) => sort(response, "errors")],
  [/\/Alarm$/, (response) => sort(response, "alarms")],
  [/\/Member\w+$/, (response) => sort(response, "members", (member) => JSON.stringify((member as Fields)["peerURLs"]))],
];

/** @param norm - paths that this step does not compare, such as `res.header.revision`. */
export function comparable(method: string, { res, res_b64, status }: CallResult, norm: readonly string[]): Fields {
  const fields: Fields = {};
  if (res !== undefined) fields["res"] = comparableMessage(method, res);
  if (res_b64 !== undefined) fields["res_b64"] = res_b64;
  if (status !== undefined) fields["status"] = { code: status.code, message: status.message ?? "" };
  for (const path of norm) omit(fields, path.split("."));
  return fields;
}

function comparableMessage(method: string, json: Json): Json {
  const message = withoutVolatile(json) as Fields;
  for (const [pattern, normalize] of perMethod) if (pattern.test(method)) normalize(message);
  return message;
}

function withoutVolatile(json: Json): Json {
  if (Array.isArray(json)) return (json as readonly Json[]).map(withoutVolatile);
  if (typeof json !== "object" || json === null) return json;
  const stable = Object.entries(json).filter(([name]) => !volatileFields.has(name));
  return Object.fromEntries(stable.map(([name, value]) => [name, withoutVolatile(value)]));
}

function omit(fields: Fields, [name, ...rest]: readonly string[]): void {
  if (rest.length === 0) delete fields[name];
  else if (typeof fields[name] === "object") omit(fields[name] as Fields, rest);
}

function sort(response: Fields, name: string, key: (item: Json) => string = JSON.stringify): void {
  const list = response[name];
  if (!Array.isArray(list)) return;
  response[name] = [...(list as readonly Json[])].sort((a, b) => (key(a) < key(b) ? -1 : 1));
}
