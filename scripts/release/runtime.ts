/** The Node.js that the single executables embed. */
import { execFileSync, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { pack, unpack } from "./archive.ts";

/** The fallback, from the npm packages node-linux-ARCH. */
const pinnedVersion = "26.15.1";
const pinnedSha512: Partial<Record<NodeJS.Architecture, string>> = {
  x64: "82fwYN3CqtVzekJVN9X42nvUc15qwR7kfgT0+njmxH/edUbwyqicOE+8pZ0CMxFqb1lZRi6kUjpoN7JQ5fkmLQ==",
  arm64: "NK7EaNKQmgpHGI3bk48eZsXdgLUlg5Bj3kFw0xZqdDcNnZqlIZzcmUeR9NmMTIanFSIpVzrcTi9zOzfdFoyxFQ==",
};

export interface Runtime {
  readonly program: string;
  readonly license: string;
  readonly version: string;
}

/** The installation in `given`; otherwise the running Node.js if it is suitable; otherwise the pinned release. */
export function selectRuntime(given: string | undefined, scratch: string): Runtime {
  if (given !== undefined) return inspect(resolve(given));
  try {
    return inspect(dirname(dirname(process.execPath)));
  } catch (error) {
    console.error(`${(error as Error).message}; embedding ${pinnedVersion} from npm (see --node and --archive-only)`);
    return inspect(downloadRuntime(process.arch, scratch));
  }
}

/** @throws {Error} with the reason why this installation cannot be embedded. */
function inspect(prefix: string): Runtime {
  const program = join(prefix, "bin", "node");
  if (!existsSync(program)) throw new Error(`${program} does not exist`);
  const query = "JSON.stringify([process.versions.node, !!process.release.lts, process.config.variables])";
  const printed = execFileSync(program, ["-p", query], { encoding: "utf8" });
  const [version, isLts, build] = JSON.parse(printed) as [string, boolean, Record<string, unknown>];
  if (!isLts || spawnSync(program, [join(import.meta.dirname, "../../bin/check-node.cjs")]).status !== 0)
    throw new Error(`Node.js ${version} is not an LTS release that quorate supports`);
  if (Object.entries(build).some(([name, value]) => name.startsWith("node_shared") && value === true)) {
    throw new Error(`${program} depends on shared libraries that other machines may lack`);
  }
  const license = ["LICENSE", "share/doc/nodejs/LICENSE"]
    .map((path) => join(prefix, path))
    .find((path) => existsSync(path));
  if (license === undefined) throw new Error(`${prefix} has no LICENSE to distribute with Node.js`);
  return { program, license, version };
}

/** @returns the prefix of the pinned release. */
export function downloadRuntime(arch: NodeJS.Architecture, scratch: string): string {
  const expected = pinnedSha512[arch];
  if (expected === undefined) throw new Error(`no Node.js is pinned for ${arch}`);
  const specifier = `node-linux-${arch}@${pinnedVersion}`;
  const tarball = pack(specifier, scratch);
  if (createHash("sha512").update(readFileSync(tarball)).digest("base64") !== expected) {
    throw new Error(`${specifier} does not match its pinned checksum`);
  }
  const folder = join(scratch, `node-${arch}`);
  unpack(tarball, folder);
  return folder;
}
