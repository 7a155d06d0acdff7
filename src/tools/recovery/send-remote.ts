/**
 * Sends a new data directory over one ssh connection. The old files are renamed and kept; the new files are renamed into
 * place after the transfer.
 */
import type { Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import type { SshOptions } from "./ssh-options.ts";
import { inUse, lockScript } from "./remote-lock.ts";
import { formatRemotePath, type RemotePath } from "./remote-path.ts";
import { startOnHost, Subprocess } from "./subprocess.ts";

export interface SendOptions {
  /** The new local `member` directory. */
  readonly member: string;
  readonly to: RemotePath;
  /** The remote `--wal-dir`; empty for none. */
  readonly walDir: string;
  /** The names to which the old files are renamed. */
  readonly previousMemberName: string;
  readonly previousWalName: string;
  readonly sshOptions: SshOptions;
}

const alreadyInstalled = 5;

const ownerOf = (path: string): string => `$(ls -ldn -- "${path}" | tr -s " " : | cut -d : -f 3,4)`;

/**
 * `$1`: data directory. `$2`: name for the old member. `$3`: WAL directory, or empty. `$4`: name for the old WAL. If both
 * `$2` and `member` exist, the new member is already installed, may have run, and must not be overwritten.
 */
const script = [
  'new=; [ -d "$1" ] || { mkdir -p -m 700 -- "$1" && new=1; }; CDPATH= cd -- "$1" || exit 3',
  `[ ! -e "$2" ] || [ ! -e member ] || exit ${alreadyInstalled}`,
  lockScript,
  "rm -rf member.restoring && mkdir -m 700 member.restoring || exit 3",
  "tar -xf - -C member.restoring || { rm -rf member.restoring; exit 3; }",
  // The files belong to root now, and the member usually runs as another user.
  'if [ "$(id -u)" = 0 ]; then for like in member "$2" .; do [ ! -e "$like" ] || break; done',
  `if [ -n "$new" ]; then chown "${ownerOf("member.restoring")}" .; else chown -R "${ownerOf("$like")}" member.restoring; fi || exit 3; fi`,
  // A Windows share cannot rename the directory while the database is open for its lock.
  'if [ -e member ]; then mv member "$2" 2>/dev/null || { exec 9<&-; mv member "$2"; }; else mkdir -p -m 700 "$2"; fi || exit 3',
  // The old WAL would restore the old member's identity.
  'if [ -n "$3" ]; then if [ ! -e "$3/$4" ]; then newWal=; [ -d "$3" ] || newWal=$3; mkdir -p -- "$3/$4.tmp" || exit 3',
  `[ "$(id -u)" != 0 ] || chown -- "${ownerOf("member.restoring")}" "$3/$4.tmp" \${newWal:+"$newWal"} || exit 3`,
  'for log in "$3"/*.wal; do [ ! -e "$log" ] || mv "$log" "$3/$4.tmp" || exit 3; done',
  'mv "$3/$4.tmp" "$3/$4" || exit 3; fi',
  'mv -f member.restoring/wal/*.wal "$3" && rm -r member.restoring/wal || exit 3; fi',
  "mv member.restoring member && sync",
].join("; ");

/**
 * Rejects with the stderr of ssh or the script. After a failure, either the remote data is unchanged or the same call
 * resumes.
 */
export async function sendRemote({
  member,
  to,
  walDir,
  previousMemberName,
  previousWalName,
  sshOptions,
}: SendOptions): Promise<void> {
  const shown = formatRemotePath(to);
  const ssh = startOnHost(sshOptions, to.host, script, [to.path, previousMemberName, walDir, previousWalName]);
  const tar = new Subprocess("tar", ["-cf", "-", "-C", member, "."], ["ignore", "pipe", "pipe"]);
  try {
    // The exit codes show which process failed.
    await pipeline(tar.child.stdout!, ssh.child.stdin as Writable).catch(() => undefined);
    const code = await ssh.end;
    if (code === inUse) throw new Error(`${shown} is in use: stop the member that runs on it permanently`);
    if (code === alreadyInstalled)
      throw new Error(`${shown} has already received its new member: ${previousMemberName} exists`);
    if (code !== 0)
      throw new Error(`nothing was sent to ${shown}: ${ssh.stderrTail || `ssh exited with status ${code}`}`);
    if ((await tar.end) !== 0) throw new Error(`${member} cannot be read: ${tar.stderrTail}`);
  } finally {
    ssh.child.kill();
    tar.child.kill();
  }
}
