/** The parts of the public surface that the source declares in tables and schemas. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { metricsPage } from "../../../scripts/docs/metrics.ts";
import { exitCodes } from "../../../src/cli/etcd/process-exit.ts";
import { program as proxies } from "../../../src/cli/etcd/proxies/program.ts";
import { variableOf as toolVariableOf } from "../../../src/cli/etcdctl/global-flags.ts";
import { program as etcdctl } from "../../../src/cli/etcdctl/program.ts";
import { program as etcdutl } from "../../../src/cli/etcdutl/program.ts";
import { exitCodesOf, formatsOf } from "../../../src/cli/quorate/command-line/contract.ts";
import { program as quorate } from "../../../src/cli/quorate/program.ts";
import { type CommandPath, pathName } from "../../../src/cli/shared/command.ts";
import { ExitCode } from "../../../src/cli/shared/failure.ts";
import { variableOf } from "../../../src/embed/settings/environment.ts";
import { gates } from "../../../src/embed/settings/feature-gates.ts";
import { type Flag, flagNames, flags, ignoredFlags } from "../../../src/embed/settings/flags.ts";
import { gatewayRoutes } from "../../../src/http-api/gateway/routes.ts";
import { root } from "../../support/process.ts";
import { Facts } from "./facts.ts";

/** The programs set these for their own processes and libraries. */
const internalVariables = /^(QUORATE_(EXIT_WITH_PARENT|HANGUP|NOTIFY_SOCKET)|(LD_LIBRARY_)?PATH)$/;

const read = (path: string): string => readFileSync(join(root, path), "utf8");
const captures = (text: string, pattern: RegExp): string[] => Array.from(text.matchAll(pattern), (match) => match[1]);

export function sourceFiles(folder: string, extension: string): string[] {
  return readdirSync(join(root, folder), { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(extension) && !name.includes(".test."))
    .map((name) => join(folder, name));
}

export function commandLines(): Facts {
  const facts = new Facts();
  for (const name of flagNames) {
    const { kind, default: value, file = name }: Flag<unknown> = flags[name];
    facts.add(`etcd --${name}`, `${kind.fileType}=${String(value)}`, `$${variableOf(name)}`);
    if (file !== null) facts.add(`etcd --${name}`, file === name ? "file" : `file ${file}`);
  }
  facts.add("etcd ignores", ...ignoredFlags);
  for (const [name, gate] of Object.entries(gates)) facts.add("etcd feature gates", `${name}=${gate.default}`);
  for (const [name, code] of Object.entries(exitCodes)) facts.add("exit codes of etcd", `${name}=${code}`);
  for (const [name, code] of Object.entries(ExitCode)) facts.add("exit codes of the tools", `${name}=${code}`);
  for (const program of [proxies, etcdctl, etcdutl, quorate]) addCommand(facts, [program.root]);
  for (const { root } of [etcdctl, quorate])
    for (const { name } of root.sharedFlags ?? []) facts.add(`${root.name} --${name}`, `$${toolVariableOf(name)}`);

  const source = sourceFiles("src", ".ts")
    .map(read)
    .join("\n")
    .replaceAll(/^\s*(\/\/|\/?\*).*/gm, "");
  const variables = [
    ...captures(source, /\benv(?:ironment)?\["([A-Z_]+)"\]/g),
    ...captures(source, /\b((?:AWS|ETCD|ETCDCTL|QUORATE)_[A-Z\d_]+)[":]/g),
  ];
  const derived = flagNames.map(variableOf);
  facts.add("other variables", ...variables.filter((name) => !internalVariables.test(name) && !derived.includes(name)));
  return facts;
}

function addCommand(facts: Facts, path: CommandPath): void {
  const command = path[path.length - 1];
  const name = pathName(path);
  facts.add(name, `requires [${(command.requiredFlags ?? []).toSorted().join()}]`);
  if (path[0] === quorate.root) {
    facts.add(name, ...exitCodesOf(command).map(([code]) => `exit ${code}`));
    facts.add(name, ...formatsOf(command).map((format) => `-w ${format}`));
  }
  for (const flag of [...(command.sharedFlags ?? []), ...(command.flags ?? [])]) {
    const subject = `${name} --${flag.name}`;
    facts.add(subject, `${flag.type}=${String(flag.initial)}`, ...(flag.choices ?? []).map((choice) => `"${choice}"`));
    if (flag.shorthand !== undefined) facts.add(subject, `-${flag.shorthand}`);
    if (command.sharedFlags?.includes(flag) === true) facts.add(subject, "inherited");
  }
  for (const child of command.commands ?? []) addCommand(facts, [...path, child]);
}

/** @param scraped - a member's `/metrics`. Its labels take precedence, because the reference lists some by hand. */
export function metrics(scraped: string): Facts {
  const facts = new Facts();
  for (const [, name, type, listed] of metricsPage().matchAll(/^\| `(\w+)` \| (\w+) \|([^|]*)\|/gm)) {
    const samples = captures(scraped, new RegExp(`^${name}(?:_count)?([{ ].*)`, "gm"));
    const labels = samples.length > 0 ? captures(samples.join(), /[{,](\w+)="/g) : captures(listed, /`(\w+)`/g);
    facts.add(name, type, ...labels.map((label) => `{${label}}`));
  }
  facts.add("alerts", ...captures(read("deploy/prometheus-rules.yaml"), /- alert: (\w+)/g));
  return facts;
}

/** The gateway's paths, all gRPC methods, and the fields of quorate's own messages. */
export function rpcs(): Facts {
  const facts = new Facts();
  for (const [path, method] of gatewayRoutes) facts.add(method, path);
  for (const path of sourceFiles("src/wire/proto", ".proto")) {
    const text = read(path).replaceAll(/\/\/.*/g, "");
    const [namespace] = captures(text, /^package (\S+);/gm);
    for (const block of text.split(/^(?:service|message|enum) /m).slice(1)) {
      const name = `${namespace}.${block.split(" ")[0]}`;
      for (const [, method, request, response] of block.matchAll(/rpc (\w+)\s*\((.+?)\)\s*returns\s*\((.+?)\)/g))
        facts.add(`/${name}/${method}`, `${request} => ${response}`);
      if (namespace === "quoratepb") facts.add(name, ...captures(block, /(\w.* = \d+);/g));
    }
  }
  return facts;
}

interface Schema {
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly enum?: readonly string[];
  readonly description?: string;
}

export function chartValues(): Facts {
  const facts = new Facts();
  const add = (path: string, schema: Schema, value: unknown): void => {
    const { properties, required = [], enum: choices = [], description: _, ...constraints } = schema;
    const defaults = (value ?? {}) as Record<string, unknown>;
    // One fact, because an added constraint or a required value without a default rejects values that were valid.
    const mandatory = required.filter((name) => !(name in defaults));
    facts.add(path, JSON.stringify({ ...constraints, ...(mandatory.length > 0 && { mandatory }) }));
    facts.add(path, ...choices.map((choice) => JSON.stringify(choice)));
    if (properties === undefined && value !== undefined) facts.add(path, `default ${JSON.stringify(value)}`);
    for (const [name, child] of Object.entries(properties ?? {})) add(`${path}.${name}`, child, defaults[name]);
  };
  const chart = "deploy/helm/quorate";
  add("values", JSON.parse(read(`${chart}/values.schema.json`)) as Schema, parse(read(`${chart}/values.yaml`)));
  return facts;
}
