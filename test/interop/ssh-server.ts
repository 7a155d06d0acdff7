/** An OpenSSH server with its own port, keys, users and configuration. It reads none of the system's. */
import { type ChildProcess, spawn } from "node:child_process";
import { chmodSync, chownSync, copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { eventually } from "../support/eventually.ts";
import { freePorts, externalProgram, runSync } from "../support/process.ts";

/** The login user. Root can log in only on systems that are set up for sshd's privilege separation. */
const uid = process.getuid?.() === 0 ? 65_534 : (process.getuid?.() ?? 0);

export interface SshServer {
  /** The value for `--ssh`. Every host name resolves to this server. */
  readonly command: string;
  readonly uid: number;
  close(): void;
}

/** The reason why an SSH server cannot run here, or undefined if it can. */
export function sshMissing(): string | undefined {
  if (externalProgram("sshd") === undefined) return "node scripts/fetch-peers.ts sshd installs it";
  try {
    runSync("ssh", ["-V"]);
    return undefined;
  } catch {
    return "ssh is not installed";
  }
}

export async function startSshServer(folder: string): Promise<SshServer> {
  const sshDir = join(folder, "ssh");
  const path = (name: string): string => join(sshDir, name);
  mkdirSync(sshDir);
  chmodSync(folder, 0o711);
  for (const name of ["host", "user"]) {
    const { code, stderr } = runSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", path(name)]);
    expect(code, stderr).toBe(0);
  }
  copyFileSync(path("user.pub"), path("authorized"));
  writeFileSync(path("passwd"), `tester:x:${uid}:${uid}::/:/bin/sh\n`);
  writeFileSync(path("group"), `tester:x:${uid}:\n`);
  const [port] = await freePorts(1);
  const server = [
    `Port ${port}`,
    "ListenAddress 127.0.0.1",
    `HostKey ${path("host")}`,
    `AuthorizedKeysFile ${path("authorized")}`,
    "StrictModes no",
    "PidFile none",
    "UsePAM no",
  ];
  writeFileSync(path("server"), `${server.join("\n")}\n`);
  const client = [
    "Host *",
    "HostName 127.0.0.1",
    `Port ${port}`,
    "User tester",
    `IdentityFile ${path("user")}`,
    "IdentitiesOnly yes",
    `UserKnownHostsFile ${path("known")}`,
    "GlobalKnownHostsFile /dev/null",
    "StrictHostKeyChecking accept-new",
    "LogLevel ERROR",
  ];
  writeFileSync(path("client"), `${client.join("\n")}\n`);
  for (const name of ["host", "authorized", "passwd", "group", "server"]) chownSync(path(name), uid, uid);
  const child = spawn(externalProgram("sshd")!, ["-D", "-e", "-f", path("server")], {
    uid,
    gid: uid,
    env: { PATH: process.env["PATH"], NSS_WRAPPER_PASSWD: path("passwd"), NSS_WRAPPER_GROUP: path("group") },
    stdio: ["ignore", "ignore", "pipe"],
  });
  const output = linesOf(child);
  await eventually("sshd listens", () => expect(output.join("")).toContain("Server listening"));
  return { command: `ssh -F ${path("client")}`, uid, close: () => child.kill("SIGKILL") };
}

function linesOf(child: ChildProcess): string[] {
  const output: string[] = [];
  child.stderr?.on("data", (chunk: Buffer) => output.push(chunk.toString()));
  return output;
}
