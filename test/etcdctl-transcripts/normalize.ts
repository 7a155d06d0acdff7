/** Removes what may differ between two runs of a command: times, sizes, random IDs and the client's log lines. */
import type { Observed, Step } from "./transcript.ts";

/** Help lines for 3.7 features, which etcdctl 3.6 lacks. */
export const newerHelp = /^ +(--stream|--auth-jwt-token|--timeout|options)\b.*\n/gm;

/** Pattern → replacement, applied in order to both sides. */
const rules: readonly (readonly [RegExp, string])[] = [
  [newerHelp, ""],
  // Log lines from `ETCD_VERIFY`.
  [/^[^\t\n]+\t\w+\t\S+\tverification.*\n/gm, ""],
  // etcdutl's log: first bbolt's own lines, then the timestamp and caller.
  [/^[^\t\n]+Z\t\w+\tbbolt\t.*\n/gm, ""],
  [/^[^\t\n]+Z\t(\w+)\t\S+\t/gm, "<TS>\t$1\t<CALLER>\t"],
  [/, "current-db-size(-in-use)?": "[^"]*"/g, ""],
  [/"(current-db-size[a-z-]*)": -?\d+/g, '"$1": <N>'],
  [/"took": "[^"]*"/g, '"took": "<D>"'],
  [/"raft_term":\d+/g, '"raft_term":<T>'],
  [/"raftTerm":\d+/g, '"raftTerm":<T>'],
  [/"(raftIndex|raftAppliedIndex)":\d+/g, '"$1":<N>'],
  [/"(dbSize|dbSizeInUse|totalSize)":\d+/g, '"$1":<N>'],
  [/"(RaftTerm|RaftIndex|RaftAppliedIndex|DBSize|DBSizeInUse|Size)" : \d+/g, '"$1" : <N>'],
  // The recordings are from an earlier patch release. Storage versions end in 0 and are compared.
  [/\b3\.6\.[1-9]\d*\b/g, "3.6.<PATCH>"],
  // Releases before 3.6.15 print the term twice.
  [/^"RaftTerm" : <N>\n(?="RaftAppliedIndex")/gm, ""],
  [/"took":"[^"]*"/g, '"took":"<D>"'],
  [/"Took" : \S+/g, '"Took" : <D>'],
  [/took = [0-9.]+(ns|µs|ms|s)/g, "took = <D>"],
  [/\b[0-9.]+(ns|µs|ms)\b/g, "<D>"],
  [/took [0-9.]+(ns|µs|ms|s)/g, "took <D>"],
  [/\b[0-9.]+ (B|kB|MB|GB)\b/g, "<SIZE>"],
  [/\b\d+%/g, "<P>"],
  [/remaining\(\d+s\)/g, "remaining(<TTL>)"],
  [/"ttl":\d+/g, '"ttl":<TTL>'],
  [/"TTL" : \d+/g, '"TTL" : <TTL>'],
  [/(true|false), (true|false), \d+, \d+, \d+,/g, "$1, $2, <T>, <N>, <N>,"],
  [/^Member +/gm, "Member "],
];

/** The client's log lines; their number depends on timing. */
const logLine = /^\{"level":"(warn|info|fatal)".*\n/gm;

export interface Comparable {
  readonly exit: number | string | undefined;
  readonly stdout: string;
  readonly stderr: string;
}

/** @param variables - values captured so far, to be replaced by their names: lease ids, lock keys. */
export function comparable(step: Step, observed: Observed, variables: ReadonlyMap<string, string>): Comparable {
  if (step.compare === "exit") return { exit: observed.exit, stdout: "", stderr: "" };
  const text = (plain: string | undefined, base64: string | undefined): string =>
    plain ?? (base64 === undefined ? "" : Buffer.from(base64, "base64").toString("latin1"));
  return {
    exit: observed.exit,
    stdout: normalize(text(observed.stdout, observed.stdout_b64), step, variables),
    stderr: normalize(text(observed.stderr, observed.stderr_b64).replace(logLine, ""), step, variables),
  };
}

function normalize(text: string, step: Step, variables: ReadonlyMap<string, string>): string {
  let result = text;
  for (const [name, value] of variables) result = result.replaceAll(value, `\${${name}}`);
  for (const [pattern, replacement] of rules) result = result.replace(pattern, replacement);
  result = sortLeaseKeys(result);
  result = result.replace(/^[|+│┌├└].*$/gm, (line) => tableLine(line, step.table_numbers === true));
  return step.sort_lines === true ? result.split("\n").sort().join("\n") : result;
}

/** Sorts the keys of a lease, which are unordered, in each of the three output formats. */
function sortLeaseKeys(text: string): string {
  const sorted = (keys: string, separator: string): string => keys.split(separator).sort().join(separator);
  return text
    .replace(/attached keys\(\[([^\]]*)\]\)/g, (_, keys: string) => `attached keys([${sorted(keys, " ")}])`)
    .replace(/"keys":\[([^\]]*)\]/g, (_, keys: string) => `"keys":[${sorted(keys, ",")}]`)
    .replace(
      /("GrantedTTL" : \d+\n)((?:"Key" : .*\n)+)/g,
      (_, head: string, keys: string) => head + sorted(keys, "\n"),
    );
}

function tableLine(line: string, hidesNumbers: boolean): string {
  const squeezed = line.replace(/-+/g, "-").replace(/─+/g, "─").replace(/ +/g, " ");
  return hidesNumbers ? squeezed.replace(/\b\d+\b/g, "<N>") : squeezed;
}
