/** `[user@]host:path`: a remote path in scp's syntax. */
import type { Disk } from "../../platform/disk.ts";

export interface RemotePath {
  /** The ssh destination, including the user if one was given. */
  readonly host: string;
  readonly path: string;
}

/**
 * Undefined for a local path: one that exists, or has a slash before its first colon (`./a:b`).
 *
 * @throws {Error} for a host that ssh would misinterpret.
 */
export function parseRemotePath(disk: Pick<Disk, "exists">, text: string): RemotePath | undefined {
  const [, user = "", host, path] = /^([^/:[\]]*@)?(\[[^/\]]*\]|[^/:[\]]+):(.*)$/s.exec(text) ?? [];
  if (host === undefined || /^[A-Za-z]:\\/.test(text) || disk.exists(text)) return undefined;
  const name = host.replace(/^\[(.*)\]$/, "$1");
  // The user and host become arguments of ssh, which may pass them to a shell in a ProxyCommand.
  if (!/^[\w:][\w.:%-]*$/.test(name) || !/^([\w.+][\w.+@-]*@)?$/.test(user)) {
    throw new Error(
      `${user}${host} is not a valid host in ${text}: use [user@]host:/path, or ./${text} for a local path`,
    );
  }
  if (/[\0\n]/.test(path))
    throw new Error(`a path on another machine cannot hold a line break: ${JSON.stringify(text)}`);
  return { host: user + name, path: path === "" ? "." : path };
}

/** Puts brackets around an IPv6 address, as scp and rsync require. */
export function formatRemotePath({ host, path }: RemotePath): string {
  const [, user, name] = /^(.*@)?(.*)$/s.exec(host) ?? ["", "", host];
  return `${user ?? ""}${name.includes(":") ? `[${name}]` : name}:${path}`;
}
