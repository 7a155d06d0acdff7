import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { removeFolder, root, temporaryFolder } from "../../../../test/support/process.ts";
import { readTlsFlags } from "./tls-flags.ts";

const folder = temporaryFolder();
afterAll(() => removeFolder(folder));

function flagsOf(text: string): readonly string[] {
  const path = join(folder, "settings");
  writeFileSync(path, text);
  return [...readTlsFlags(path)].sort();
}

const expected = ["--cert-file=/pki/server.crt", "--client-cert-auth=true", "--key-file=/pki/server.key"];

test("TLS flags are read from configuration files, environment files, units and manifests", () => {
  expect(
    flagsOf(
      "name: m1\nclient-transport-security:\n  cert-file: /pki/server.crt\n  key-file: /pki/server.key\n  client-cert-auth: true\n",
    ),
  ).toEqual(expected);
  expect(
    flagsOf(
      'ETCD_NAME=m1\nETCD_CERT_FILE="/pki/server.crt"\n# ETCD_PEER_CERT_FILE=/old\nETCD_KEY_FILE=/pki/server.key\nETCD_CLIENT_CERT_AUTH=true\n',
    ),
  ).toEqual(expected);
  expect(
    flagsOf(
      "[Service]\nExecStart=/usr/bin/etcd --name m1 \\\n  --cert-file /pki/server.crt \\\n  --client-cert-auth \\\n  --key-file='/pki/server.key'\n",
    ),
  ).toEqual(expected);
  expect(readTlsFlags(join(root, "deploy", "etcd.yaml"))).toHaveLength(8);
  expect(() => flagsOf("name: m1\n")).toThrow("sets no certificates");
});

const variables = join(folder, "variables");
const configuration = join(folder, "etcd.yml");
const yaml =
  "# etcd --config-file etcd.yml\nclient-transport-security:\n  cert-file: /my pki/a.crt # new\n  client-cert-auth: true\n";

test.each(
  Object.entries({
    "environment file":
      '; ETCD_KEY_FILE=/old\nETCD_CLIENT_CERT_AUTH=false\nETCD_CLIENT_CERT_AUTH = 1 \r\nETCD_CERT_FILE="/my pki/a.crt"\nETCD_KEY_FILE=\n',
    "environment file with flags": "ETCD_CERT_FILE=/my pki/\\\na.crt\nDAEMON_ARGS='--client-cert-auth'",
    "environment file with trailing comments": 'ETCD_CERT_FILE="/my pki/a.crt" # new\nETCD_CLIENT_CERT_AUTH=true  # on',
    "configuration file": yaml,
    unit: '[Unit]\nDescription=etcd --key-file x\n[Service]\nExecStart=/bin/etcd --key-file=/old\nExecStart=\nExecStart=-/bin/etcd --name %H --client-cert-auth \\\n# --key-file=/old \\\n --cert-file "/my pki/a.crt"',
    "unit with variables": `[Service]\nEnvironmentFile=${variables}\nEnvironmentFile=-${folder}/none\nEnvironment=PKI=/old "MORE=--name a --client-cert-auth"\nExecStart=/bin/etcd $MORE --cert-file=\${PKI}/a.crt`,
    "unit with a configuration file": `[Service]\nExecStart=/bin/etcd --key-file=/ignored --config-file ${configuration}`,
    pod: "kind: Pod\nspec:\n  containers:\n  - {name: proxy, args: [--key-file=/other]}\n  - name: etcd\n    env: [{name: PKI, value: /my pki}]\n    command:\n    - etcd\n    - --client-cert-auth # on\n    - --cert-file\n    - $(PKI)/a.crt\n",
    "pod with a shell": JSON.stringify({
      spec: {
        containers: [
          {
            command: ["/bin/sh", "-ec", "exec etcd --name $(hostname) --client-cert-auth --cert-file='/my pki/a.crt'"],
          },
        ],
      },
    }),
    "Compose file":
      "services:\n  db:\n    command: etcd --client-cert-auth\n    environment:\n      ETCD_CERT_FILE: /my pki/a.crt\n",
    "shell script":
      "#!/bin/sh\nPKI='/my pki' # it's new\nexport ETCD_CLIENT_CERT_AUTH=true\nmkdir -p /var/lib/etcd\nexec etcd \\\n  --cert-file \"$PKI/a.crt\" # --key-file=/old\n",
  }),
)("%s: comments, quotes, repetitions and bare flags follow the format's rules", (_format, text) => {
  writeFileSync(variables, "PKI=/my pki\n");
  writeFileSync(configuration, yaml);
  expect(flagsOf(text)).toEqual(["--cert-file=/my pki/a.crt", "--client-cert-auth=true"]);
});

test.each([
  ["[Service]\nExecStart=/bin/etcd --cert-file=/pki/%H.crt", "--cert-file depends on %H"],
  ["export ETCD_CERT_FILE=$PKI/a.crt", "ETCD_CERT_FILE depends on $PKI"],
  ['ETCD_CERT_FILE="/a.crt', "unterminated quote"],
  ["ETCD_CLIENT_CERT_AUTH=maybe", "invalid boolean value"],
])("%j is rejected with the cause", (text, cause) => {
  expect(() => flagsOf(text)).toThrow(`settings: ${cause}`);
});

const pod = (name: string, cert: string): string =>
  `kind: Pod\nmetadata: {name: ${name}}\nspec:\n  containers:\n  - {name: etcd, command: [etcd, --cert-file=${cert}]}\n`;
const service = "kind: Service\nmetadata: {name: etcd}\nspec: {ports: [{port: 2379}]}\n";
const otherProgram =
  "kind: Deployment\nspec: {template: {spec: {containers: [{args: [--cert-file=$(X), --key-file=/x]}]}}}\n";
const backupJob =
  "kind: Job\nspec: {template: {spec: {containers: [{name: etcd, command: [sh, -c, etcdctl --cert /c snapshot save /s]}]}}}\n";
const configurationWith = (cert: string): string => `client-transport-security: {cert-file: ${cert}}\n`;
const item = (text: string): string => `- ${text.trimEnd().replaceAll("\n", "\n  ")}\n`;

test.each(
  Object.entries({
    "a leading marker": `# comment\n---\n${pod("a", "/a")}`,
    "empty documents": `---\n---\n# Source: chart\n---\n${pod("a", "/a")}---\n`,
    "other objects first": [service, otherProgram, backupJob, pod("a", "/a")].join("---\n"),
    "end markers and CRLF": `${service}...\n---\n${pod("a", "/a")}...\n`.replaceAll("\n", "\r\n"),
    "a List": `${service}---\nkind: List\nitems:\n${item(otherProgram)}${item(pod("a", "/a"))}`,
    "a sequence of objects": item(service) + item(pod("a", "/a")),
    "members that agree": `${pod("a", "/a")}---\n${pod("b", "/a")}`,
    "a configuration in a later document": `---\n---\n${service}---\n${configurationWith("/a")}`,
    "two configurations, of which etcd reads the first": `${configurationWith("/a")}---\n${configurationWith("/b")}`,
  }),
)("the member is found in YAML with %s", (_name, text) => {
  expect(flagsOf(text)).toEqual(["--cert-file=/a"]);
});

test("members that differ, and a syntax error in a later document, are rejected with their lines", () => {
  expect(() => flagsOf(`${pod("a", "/a")}---\n${pod("b", "/b")}`)).toThrow(
    'several members have different settings: Pod "a" (line 1), Pod "b" (line 7)',
  );
  expect(() => flagsOf(`items:\n${item(pod("a", "/a"))}${item(pod("b", "/b"))}`)).toThrow('Pod "b" (line 7)');
  expect(() => flagsOf(`${service}---\nkind: Pod\n\tspec: 1\n`)).toThrow("settings: yaml: line 6: ");
});
