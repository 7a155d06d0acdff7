// @ts-check
// The third-party programs of tests and benchmarks, installed once per machine and shared by all checkouts. An entry is a
// link NAME-DIGEST to a complete installation. This file is JavaScript because .ci/run uses it before it installs Node.js 26.
import { createHash } from "node:crypto";
import { chmodSync, existsSync, lstatSync, mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { homedir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";

/** @returns {string} */
export function toolCacheFolder() {
  const { QUORATE_TOOL_CACHE, XDG_CACHE_HOME } = process.env;
  if (QUORATE_TOOL_CACHE) return resolve(QUORATE_TOOL_CACHE);
  // As root, tests run some programs as another user, who cannot enter root's home directory.
  if (process.getuid?.() === 0) return "/var/cache/quorate-tools";
  return resolve(XDG_CACHE_HOME || join(homedir(), ".cache"), "quorate-tools");
}

/**
 * Installs a tool unless it is cached. Concurrent callers need no lock, because each installs into its own folder. That folder
 * is never renamed, because conda and Python environments contain their path.
 *
 * @param {string} name
 * @param {readonly unknown[]} recipe - everything that determines the result, as JSON values.
 * @param {(folder: string) => void} install - fills an empty folder, or throws.
 * @returns {string} the installation's folder.
 */
export function cachedTool(name, recipe, install) {
  const digest = createHash("sha256").update(JSON.stringify([process.platform, process.arch, recipe]));
  const entry = join(toolCacheFolder(), `${name}-${digest.digest("hex").slice(0, 12)}`);
  if (existsSync(entry)) return entry;
  mkdirSync(dirname(entry), { recursive: true });
  const folder = mkdtempSync(`${entry}.`);
  try {
    chmodSync(folder, 0o755);
    install(folder);
  } catch (error) {
    rmSync(folder, { recursive: true, force: true });
    throw error;
  }
  if (existsSync(entry)) rmSync(folder, { recursive: true });
  else link(basename(folder), entry);
  return entry;
}

/**
 * Makes `path` a symbolic link. An existing link is replaced atomically, because a concurrent test may be using it.
 *
 * @param {string} target
 * @param {string} path
 */
export function link(target, path) {
  mkdirSync(dirname(path), { recursive: true });
  if (lstatSync(path, { throwIfNoEntry: false })?.isDirectory()) rmSync(path, { recursive: true });
  const temporary = `${path}.${process.pid}`;
  symlinkSync(target, temporary);
  renameSync(temporary, path);
}
