import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { removeFolder, root, temporaryFolder } from "../../../../test/support/process.ts";
import { readTlsFlags } from "./tls-flags.ts";
import { clusterFlagNames } from "../../../embed/settings/cluster-flags.ts";

const folder = temporaryFolder();
afterAll(() => removeFolder(folder));

function flagsOf(text: string): readonly string[] {
  const path = join(folder, "settings");
  writeFileSync(path, text);
  return [...readTlsFlags(path, () => undefined)].sort();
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
  expect(readTlsFlags(join(root, "deploy", "etcd.yaml"), () => undefined)).toHaveLength(8);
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
  ["etcd --cert-file ~/a.crt", "--cert-file depends on ~"],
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

function write(name: string, text: string): string {
  const path = join(folder, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
  return path;
}

const authFile = write("auth.env", "ETCD_CLIENT_CERT_AUTH=true\n");
write("export.env", "export ETCD_CLIENT_CERT_AUTH=true\n");
write("bare.env", "ETCD_CLIENT_CERT_AUTH\n");
write("loop.sh", ". ./loop.sh\n");
const start = "etcd --cert-file /a";
const image = "quay.io/coreos/etcd:v3.6.4";
const script = (text: string): string => `#!/bin/bash\nset -e\nmkdir -p $DIR /var/lib/etcd\n${text}\n`;
const compose = (text: string): string => `services:\n  db:\n    image: ${image}\n    command: ${start}\n    ${text}\n`;
const podWith = (text: string): string =>
  `kind: Pod\nspec:\n  containers:\n  - name: etcd\n    args: [--cert-file=/a]\n    ${text}\n`;
const configMap = "kind: ConfigMap\nmetadata: {name: e}\ndata: {CLIENT_CERT_AUTH: 'true'}\n---\n";

test.each([
  compose("env_file: auth.env"),
  compose("env_file: [export.env, {path: none.env, required: false}, {path: none.env, required: FALSE}]"),
  `${compose("env_file: auth.env")}  web: {image: nginx, env_file: none.env}\n  ctl: {image: etcd, command: etcdctl get a}`,
  `${compose("env_file: bare.env")}    environment: [ETCD_CLIENT_CERT_AUTH=1]`,
  configMap + podWith("envFrom: [{prefix: ETCD_, configMapRef: {name: e}}]"),
  script(`. ${authFile}\nexec ${start} >>log 2>&1`),
  script(`source export.env && etcd --version\nnohup ${start} &`),
  script(`A=(\n  --name "a b" # c\n)\nA+=(--client-cert-auth)\nexec ${start} "\${A[@]}"`),
  script(`A="--name $(hostname -f)"\nA+=" --client-cert-auth"\nexec ${start} $A`),
  script(`A=" --client-cert-auth"\n"$(dirname "$0")/etcd" --cert-file=/a$A`),
  script(`cd /srv &&\n  export "ETCD_CLIENT_CERT_AUTH=true" && ${start}`),
  script(`if [ -d x ]; then S=existing; else S=new; fi\n${start} --initial-cluster-state $S --client-cert-auth`),
  script(`log() { echo "$@"; }\ncat <<E\nit's etcd --key-file /k\nE\n${start} --client-cert-auth`),
  script(`sudo systemctl stop etcd\nsudo -u etcd env ETCD_CLIENT_CERT_AUTH=true ${start}`),
  script(
    `docker rm etcd\ndocker run --name etcd -v $D:/d -e ETCD_CLIENT_CERT_AUTH=true ${image} /usr/local/bin/${start}`,
  ),
  script(`podman run --env=ETCD_CERT_FILE=/a --env-file auth.env -- ${image}`),
  script(`docker run -eETCD_CLIENT_CERT_AUTH=true ${image} sh -c '${start}'`),
  `[Service]\nExecStart=/usr/bin/docker run --env-file=${authFile} ${image} ${start}`,
  `[Service]\nEnvironmentFile=${authFile}\nExecStart=/bin/${start} $DAEMON_ARGS`,
  `ETCD_CERT_FILE=/a\n. ${authFile}\n`,
  ...[
    "[ -f auth.env ] && . ./auth.env",
    `test ! -r ${authFile} || source ${authFile}`,
    `F=${authFile}\nif [[ -f "$F" ]]\nthen\n set -a\n . "$F"\nfi`,
  ].map((text) => script(`${text}\n${start}`)),
  ...[
    "command -v etcd >/dev/null || exit 1",
    "sudo useradd -r etcd",
    "(( Q = (4 + 4) << 30 ))",
    "sudo -n ln -s /opt/etcd /bin/etcd",
  ].map((text) => script(`${text}\n${start} --client-cert-auth`)),
  script("export ETCD_CERT_FILE=/a ETCD_CLIENT_CERT_AUTH=1\nexec sudo -E -u etcd nice -n 5 gosu nobody /bin/etcd"),
  script("HOME=\netcd --client-cert-auth --cert-file ~/a"),
  `export ETCD_CERT_FILE=/a ETCD_CLIENT_CERT_AUTH=1\nexport NODE_OPTIONS="$NODE_OPTIONS --max-old-space-size=4096"`,
  'export DAEMON_ARGS="--cert-file /a"\nDAEMON_ARGS+=" --client-cert-auth"\n',
])("client authentication is found in %j", (text) => {
  expect(flagsOf(text)).toEqual(["--cert-file=/a", "--client-cert-auth=true"]);
});

const conditionalAuth = "ETCD_CLIENT_CERT_AUTH depends on the condition";

test.each([
  [compose("env_file: none.env"), "none.env: no such file"],
  [compose("env_file: ${STAGE}.env"), "${STAGE}"],
  [compose("env_file: bare.env"), "depends on $ETCD_CLIENT_CERT_AUTH"],
  [compose("environment: [ETCD_CLIENT_CERT_AUTH]"), "depends on $ETCD_CLIENT_CERT_AUTH"],
  [compose("environment: {ETCD_CLIENT_CERT_AUTH: }"), "depends on $ETCD_CLIENT_CERT_AUTH"],
  [compose("  ${AUTH:---client-cert-auth}"), "the command line depends on ${AUTH"],
  [compose("extends: {file: base.yml, service: etcd}"), "depends on extends"],
  [compose("entrypoint: /entrypoint.sh"), "started by /entrypoint.sh"],
  [
    `${compose("")}  b: {build: ., command: ${start} --client-cert-auth}`,
    'service "db" (line 2), service "b" (line 6)',
  ],
  [`${compose("")}  b: {image: etcd}`, "different settings"],
  [podWith("envFrom: [{secretRef: {name: e}}]"), "depends on envFrom (line 6)"],
  [configMap + podWith("envFrom: [{configMapRef: {name: other}}]"), "depends on envFrom"],
  [podWith("command: [etcd, $(AUTH)]"), "depends on $(AUTH)"],
  [podWith("command: [etcd, [template]]"), "depends on line 6"],
  [podWith("command: [/start.sh]"), "/start.sh may add flags"],
  [podWith(`command: [sh, -c, ". ${authFile}; ${start}"]`), "the file is in a container"],
  [script(`. /none/tls.env\n${start}`), "/none/tls.env: no such file"],
  [script(`cd /etc\n. ./auth.env\n${start}`), "the working directory is unknown"],
  [script(`. ./loop.sh\n${start}`), "more than 32 files"],
  ...[
    "$AUTH",
    '"$@"',
    "$(cat my flags)",
    '"$(cat "$F")"',
    "`flags`",
    "--$AUTH",
    "--name=a${T:+ --client-cert-auth}",
  ].map((word) => [script(`${start} ${word}`), "the command line depends on"]),
  [script(`${start} {{ flags }}`), "is not understood"],
  [script(`A=\nif [ -f ca ]; then A=--client-cert-auth; else A=; fi\n${start} $A`), "under which A is set"],
  [script(`A=(x)\nA[0]=--client-cert-auth\n${start} "\${A[@]}"`), "depends on A[0]"],
  [script(`A=\nread -r A <flags\n${start} $A`), "depends on $A"],
  ...[
    "[ -f ca ] || export ETCD_CLIENT_CERT_AUTH=false",
    "[ -f ca ] && { ETCD_CLIENT_CERT_AUTH=false; }",
    "case $1 in\n (a|b) :;;\n *) ETCD_CLIENT_CERT_AUTH=false;;\nesac",
    "( ETCD_CLIENT_CERT_AUTH=false )",
    "on() {\n ETCD_CLIENT_CERT_AUTH=true\n}\nETCD_CLIENT_CERT_AUTH=false\non",
    "[ -f ca ] && . ./auth.env",
    "[ -f auth.env ] || . ./auth.env",
    "[ -f ca ] && [ -f auth.env ] && . ./auth.env",
    "if ! [ -f auth.env ]; then . ./auth.env; fi",
    "if [ -f ca ] && [ -f auth.env ]; then . ./auth.env; fi",
    "if [ -f ca ]; then :; elif [ -f auth.env ]; then . ./auth.env; fi",
    "if [ -f auth.env ]; then :; else . ./auth.env; fi",
  ].map((text) => [script(`export ETCD_CLIENT_CERT_AUTH=true\n${text}\n${start}`), conditionalAuth]),
  [script(`: \${ETCD_CLIENT_CERT_AUTH:=true}\n${start}`), "ETCD_CLIENT_CERT_AUTH depends on"],
  [script(`function run {\n ${start}\n}\n. ./export.env\nrun`), "the caller of a function"],
  [script(`export $(xargs <auth.env)\n${start}`), "the environment depends on $(xargs"],
  [script(`eval "$(tls-settings)"\n${start}`), "the environment depends on eval"],
  [script(`envdir /etc/env ${start}`), "started by envdir"],
  [script("export ETCD_CERT_FILE=/a\nexec ./run"), "./run may add flags"],
  [script(`if [ -f ca ]; then ${start} --client-cert-auth; else ${start}; fi`), "different settings"],
  [script(`docker run -e ETCD_CERT_FILE=/a ${image} /start.sh`), "started by /start.sh"],
  [script(`docker run $OPTIONS ${image} ${start}`), "depends on $OPTIONS"],
  [script(`docker run -e ETCD_CLIENT_CERT_AUTH ${image} ${start}`), "depends on $ETCD_CLIENT_CERT_AUTH"],
  [`[Service]\nExecStart=/bin/${start} $AUTH`, "depends on $AUTH"],
  [`[Service]\nEnvironmentFile=-/etc/etcd/*.env\nExecStart=/bin/${start}`, "wildcard"],
  [`[Service]\nPassEnvironment=ETCD_CLIENT_CERT_AUTH\nExecStart=/bin/${start}`, "depends on $ETCD_CLIENT_CERT_AUTH"],
  ["[Service]\nEnvironment=ETCD_CERT_FILE=/a\nExecStart=/bin/etcd-start.sh", "etcd-start.sh may add flags"],
  ['DAEMON_ARGS="$AUTH --cert-file /a"', "depends on $AUTH"],
])("%j may set client authentication, and is rejected", (text, cause) => {
  expect(() => flagsOf(text)).toThrow(cause);
});

test("a unit is read with its drop-ins, and a missing optional file is reported", () => {
  const unit = write("usr/lib/systemd/system/etcd.service", `[Service]\nExecStart=/bin/${start}\n[Install]\n`);
  const dropIn = write(
    "etc/systemd/system/etcd.service.d/tls.conf",
    "[Service]\nEnvironment=ETCD_CLIENT_CERT_AUTH=true\nEnvironmentFile=-/none/etcd",
  );
  for (const path of [unit, dropIn]) {
    const warnings: string[] = [];
    expect(readTlsFlags(path, (warning) => warnings.push(warning))).toEqual([
      "--cert-file=/a",
      "--client-cert-auth=true",
    ]);
    expect(warnings).toEqual([expect.stringContaining("/none/etcd")]);
  }
});

test("a Compose file with an override file is rejected", () => {
  write("project/compose.override.yaml", "");
  expect(() => readTlsFlags(write("project/compose.yaml", compose("")), () => undefined)).toThrow("compose config");
});

const complete = `${start} --key-file /k`;

test.each([
  [script(`exec ${complete} "$@"`), "depends on $@"],
  [script(`main() {\n ${complete}\n}\nmain`), "the caller of a function"],
  [script(`[ -f /none/etcd ] && . /none/etcd\n${complete}`), "/none/etcd"],
  [`[Service]\nExecStart=/usr/bin/flock /run/lock /bin/${complete}`, "started by /usr/bin/flock"],
  [`[Service]\nEnvironmentFile=-/none/%H\nExecStart=/bin/${complete}`, "/none/%H"],
])("%j has a certificate and its key, and is read with a warning", (text, cause) => {
  const warnings: string[] = [];
  const found = readTlsFlags(write("settings", text), (warning) => warnings.push(warning));
  expect(found).toEqual(["--cert-file=/a", "--key-file=/k"]);
  expect(warnings).toEqual([expect.stringContaining(cause)]);
});

test("%p is the name of the unit", () => {
  const unit = write(
    "auth.service",
    `[Service]\nEnvironmentFile=-${folder}/%p.env\nExecStart=/bin/${start} $DAEMON_ARGS`,
  );
  expect(readTlsFlags(unit, expect.unreachable)).toEqual(["--cert-file=/a", "--client-cert-auth=true"]);
});

test.each([
  `${start} --experimental-peer-skip-client-san-verification`,
  "ETCD_CERT_FILE=/a\nETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION=true",
])("the spelling of etcd 3.5 is kept: %j", (text) => {
  expect(flagsOf(text)).toEqual(["--cert-file=/a", "--experimental-peer-skip-client-san-verification=true"]);
});

test("other cluster settings are read too, and an unknown value is only a warning", () => {
  const path = join(folder, "start.sh");
  writeFileSync(
    path,
    '#!/bin/sh\netcd --quota-backend-bytes 8000000000 --max-txn-ops="$OPS" --corrupt-check-time 1m\n',
  );
  const warnings: string[] = [];
  const found = readTlsFlags(path, (warning) => warnings.push(warning), clusterFlagNames);
  expect(found).toEqual(["--quota-backend-bytes=8000000000", "--corrupt-check-time=1m0s"]);
  expect(warnings).toEqual([expect.stringContaining("lack --max-txn-ops")]);
});
