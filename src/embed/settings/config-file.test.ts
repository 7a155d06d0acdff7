import { describe, expect, test } from "vitest";
import { rejected, spellings, type Plain } from "../../../test/support/config-spellings.ts";
import { parseConfigFile } from "./config-file.ts";
import { defaultValues, type FlagName } from "./flags.ts";

const path = "/etc/etcd.yml";

function read(text: string): { readonly values: Record<string, unknown>; readonly warnings: readonly string[] } {
  const { given, warnings } = parseConfigFile(text, path);
  return { values: Object.fromEntries(given), warnings };
}

const settingOf = {
  text: "initial-cluster-token",
  bool: "pre-vote",
  count: "max-wals",
  duration: "downgrade-check-time",
} as const satisfies Record<string, FlagName>;

describe.each(Object.keys(settingOf) as (keyof typeof settingOf)[])("a value for a %s setting", (type) => {
  const name = settingOf[type];
  test.each(spellings.map((spelling) => [spelling.written, spelling[type]]))("%j", (written, expected) => {
    const text = `# a comment\n${name}:${written}\n`;
    if (expected === rejected) {
      expect(() => read(text)).toThrow(/^\/etc\/etcd\.yml(, line [23]: [\w-]+: |: .* line [23]: )/);
      return;
    }
    const value = typeof expected === "object" ? (expected as Plain).plain : expected;
    expect({ ...defaultValues(), ...read(text).values }[name]).toBe(value);
  });
});

test.each<[string, Record<string, unknown>]>([
  ["max-wals: 6\nmax-wals: 7\n", { "max-wals": 7 }],
  ["max-wals: 6\nmax-wals:\n", {}],
  ["quorate-memory-limit: OFF\n", { "quorate-memory-limit": "off" }],
  ["quorate-memory-limit: false\n", { "quorate-memory-limit": "off" }],
  ["Max-Wals: 7\n", { "max-wals": 7 }],
  ["max-wals: 6\nMAX-WALS: 7\n", { "max-wals": 6 }],
  ["mine: &mine\n  max-wals: 8\n<<: *mine\n", { "max-wals": 8 }],
  ["mine: &mine {max-wals: 8}\n<<: *mine\nmax-wals: 7\n", { "max-wals": 7 }],
  ["a: &a {max-wals: 8}\nb: &b {max-wals: 9, name: q}\n<<: [*a, *b]\n", { "max-wals": 8, name: "q" }],
  ["a: &a 8\nmax-wals: *a\n", { "max-wals": 8 }],
  ['{"name": "x",\n\t"max-wals": 8}\n', { name: "x", "max-wals": 8 }],
  ["%YAML 1.2\n---\nmax-wals: 8\n", { "max-wals": 8 }],
  ['name: "x"# comment\n', { name: "x" }],
  ["name: x\u0085max-wals: 8\n", { name: "x", "max-wals": 8 }],
  ["", {}],
  ["# nothing\n---\n", {}],
  ["name: |\n  m1\n", { name: "m1" }],
  ["cors: *\nhost-whitelist: [a, b]\n", { cors: ["*"], "host-whitelist": ["a", "b"] }],
  ["listen-client-urls: [http://127.0.0.1:1]\n", { "listen-client-urls": ["http://127.0.0.1:1"] }],
  ["log-outputs: stderr,/var/log/etcd.log\n", { "log-outputs": ["/var/log/etcd.log", "stderr"] }],
  ["feature-gates:\n  CompactHashCheck: yes\n", { "feature-gates": "CompactHashCheck=true" }],
  ["feature-gates: [CompactHashCheck=true]\n", { "feature-gates": "CompactHashCheck=true" }],
  ["initial-cluster:\n  m1: http://a:1\n  m2: http://b:1\n", { "initial-cluster": "m1=http://a:1,m2=http://b:1" }],
  ['log-rotation-config-json: {"maxsize": 5}\n', { "log-rotation-config-json": '{"maxsize":5}' }],
  ["heartbeat-interval: 100ms\nelection-timeout: 1s\n", { "heartbeat-interval": 100, "election-timeout": 1000 }],
  ["auto-compaction-retention: 1_000\n", { "auto-compaction-retention": "1000" }],
  ["v2-deprecation: whatever\n", { "v2-deprecation": "whatever" }],
  ["peer-transport-security:\nclient-transport-security: {}\n", {}],
  [
    "Client-Transport-Security:\n  Client-Cert-Auth: yes\n  cert-file: /a b.crt\n  allowed-hostname: [a, 5]\n",
    { "client-cert-auth": true, "cert-file": "/a b.crt", "client-cert-allowed-hostname": ["a", "5"] },
  ],
  [
    "discovery-config:\n  token: 5\n  client:\n    endpoints: http://d:1\n    secure: {insecure-transport: no}\n",
    { "discovery-token": "5", "discovery-endpoints": ["http://d:1"], "discovery-insecure-transport": false },
  ],
  [
    'initial-cluster: "a=http://a:1,\nb=http://b:1"\nname: a\n',
    { "initial-cluster": "a=http://a:1, b=http://b:1", name: "a" },
  ],
  [
    "client-transport-security:\n  allowed-hostname: [a,\nb,\nc]\n",
    { "client-cert-allowed-hostname": ["a", "b", "c"] },
  ],
  ["initial-cluster-token: |\n  t", { "initial-cluster-token": "t" }],
  ["initial-cluster-token: |\n  t\n", { "initial-cluster-token": "t\n" }],
])("the file %j is accepted", (text, values) => {
  expect(read(text).values).toEqual(values);
});

test.each([
  ["name: a\nmax-wals 5\n", "/etc/etcd.yml: error converting YAML to JSON: yaml: line 2: a key without a colon"],
  ["name: a\n\tmax-wals: 5\n", "line 2: a tab cannot indent a line"],
  ["name:m1\n", "/etc/etcd.yml, line 1: there is no key in this file: a colon needs a space after it"],
  ["name: `m1`\n", "line 1: a value begins with a character that is reserved in YAML"],
  ["- name: m1\n", "/etc/etcd.yml, line 1: the file has no keys"],
  ["max-wals: 5\nname: 'm1\ndata-dir: /d\n", "line 2: the quote that begins here is not closed"],
  ["cors: [a, b\nname: a\n", "a bracket is open here, and no ] closes it"],
  [" name: m1\nmax-wals: 5\n", "line 2: the line is indented less than the lines above it"],
  ["name: 'm1' m2\n", "line 1: unexpected text after the value"],
  ["name: m\u0007\n", "line 1: control characters are not allowed (found U+0007)"],
  ["a: &a [*a]\n", "line 1: an anchor's value contains itself"],
  ["name: *m1\n", "line 1: unknown anchor 'm1' referenced"],
  [
    "client-transport-security: /a.crt\n",
    "line 1: client-transport-security is a section: put each of its keys on an indented line below it",
  ],
  ["max-wals: -1\n", "/etc/etcd.yml, line 1: max-wals: -1 is out of range"],
  ["name: [a]\n", "line 1: name: expected a string, not a list"],
  ["auto-compaction-retention: 0100\n", "0100 is ambiguous because YAML reads it as octal: write 64 or 100"],
  ['grpc-keepalive-min-time: "5"\n', 'line 1: grpc-keepalive-min-time: "5" is not a duration: write 5s for seconds'],
  ["name: \u201cm1\u201d\n", "line 1: name: it is enclosed in typographic quotes"],
  ["name: m1\u200b\n", "line 1: name: it contains a zero-width space (U+200B)"],
  ["name:\u00a0m1\nmax-wals: 5\n", "it contains a no-break space (U+00A0)"],
  ["name\uff1am1\nmax-wals: 5\n", "it contains a full-width colon (U+FF1A)"],
  ["client-transport-security:\n\u00a0\u00a0cert-file: a\n", "line 2: the key"],
  ["max-wals: \u201c5\u201d\n", "is not an integer (it contains a typographic quote (U+201C): type it again)"],
  ["listen-peer-urls: x\n", "unexpected error setting up listen-peer-urls: "],
])("the file %j is rejected", (text, message) => {
  expect(() => read(text)).toThrow(message);
});

test.each([
  ["heartbeat-intervall: 100\n", "/etc/etcd.yml, line 1: heartbeat-intervall has no effect: no setting has this name"],
  ["cert-file: /a.crt\n", "cert-file has no effect: write it below client-transport-security, as cert-file"],
  [
    "client-transport-security:\n  name: a\n",
    "line 2: client-transport-security.name has no effect: it belongs at the top",
  ],
  ["client-crl-file: /a\n", "client-crl-file has no effect: it is a flag, and cannot be set in a file"],
  ["# name: a\n", "/etc/etcd.yml sets nothing: every setting has its default"],
  ["name: a\n---\nname: b\n", "line 2: a second document begins here: only the first one is used"],
  ["max-wals: 0100\n", "line 1: max-wals: 0100 begins with a zero, which makes it octal: it means 64"],
  ["grpc-keepalive-min-time: 5\n", "5 means 5 nanoseconds: write 5s for seconds"],
])("the file %j is accepted with a warning", (text, message) => {
  expect(read(text).warnings.join("\n")).toContain(message);
});

test("nested aliases do not expand exponentially", () => {
  const levels = Array.from({ length: 40 }, (_, index) => `a${index + 1}: &a${index + 1} [*a${index}, *a${index}]`);
  expect(read(`a0: &a0 [x]\n${levels.join("\n")}\nname: m1\n`).values).toEqual({ name: "m1" });
});
