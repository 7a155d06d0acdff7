/** Finds the executables that a scenario compares. */
import { execFileSync } from "node:child_process";
import { statSync } from "node:fs";
import { join, resolve } from "node:path";
import type { Server } from "./samples.ts";
import { atEqualPriority, type Contender } from "./servers.ts";
import { UsageError } from "./usage-error.ts";

interface Selection {
  readonly root: string;
  readonly go: string | undefined;
  readonly contender: Contender["name"] | undefined;
  readonly baseline?: string | undefined;
  readonly "other-node"?: string | undefined;
}

const fetchAdvice = '"node scripts/fetch-peers.ts" fetches upstream etcd';

/** @param name - a program that scripts/fetch-peers.ts installs, such as `etcd37`. */
export function peerPath(root: string, name: string, folder = process.env["QUORATE_PEERS"]): string {
  return resolve(folder ?? join(root, "node_modules", ".cache", "peers"), name);
}

export function quorateOf(root: string): Contender {
  return { name: "quorate", command: requireFile(join(root, "bin", "etcd")), args: [] };
}

/** quorate and, if it is installed, upstream etcd; or only the one that `--contender` names. */
export function findContenders({ root, go, contender }: Selection, peer = "etcd37"): Contender[] {
  if (contender === "quorate" || go === "") return [quorateOf(root)];
  const etcd: Contender = { name: "etcd", command: resolve(go ?? peerPath(root, peer)), args: [] };
  if (isFile(etcd.command)) return contender === "etcd" ? [etcd] : [quorateOf(root), etcd];
  const missing = `etcd is not at ${etcd.command}; ${fetchAdvice}`;
  if (contender === "etcd") throw new UsageError(missing);
  console.log(`${missing}. Measuring only quorate.`);
  return [quorateOf(root)];
}

/** {@link findContenders} at equal priority. */
export function contendersOf(selection: Selection): Contender[] {
  return findContenders(selection).map(atEqualPriority);
}

/** {@link contendersOf}, `--baseline` and `--other-node`. */
export function serversOf(selection: Selection): Server[] {
  const { root, baseline, "other-node": node } = selection;
  const servers = contendersOf(selection).map((contender): Server => [contender.name, contender]);
  if (baseline)
    servers.push(["baseline", atEqualPriority({ name: "quorate", command: requireFile(baseline), args: [] })]);
  if (node !== undefined) {
    const version = execFileSync(node, ["--version"], { encoding: "utf8" }).trim();
    servers.push([
      `quorate on ${version}`,
      atEqualPriority({ name: "quorate", command: node, args: [quorateOf(root).command] }),
    ]);
  }
  return servers;
}

/** The paths of quorate and of the given executables, or else of `peer`. */
export function commandsOf({ root, etcd }: { root: string; etcd: readonly string[] }, peer: string): string[] {
  const others =
    etcd.length > 0 ? etcd.map((path) => requireFile(path)) : [requireFile(peerPath(root, peer), `; ${fetchAdvice}`)];
  return [quorateOf(root).command, ...others];
}

/** @returns the absolute path. */
export function requireFile(path: string, advice = ""): string {
  if (!isFile(path)) throw new UsageError(`${path} is not a file${advice}`);
  return resolve(path);
}

function isFile(path: string): boolean {
  try {
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
