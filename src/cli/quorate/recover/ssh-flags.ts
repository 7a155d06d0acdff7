/** The SSH flags for reaching other machines. */
import type { FlagSet, FlagSpec } from "../../shared/flags.ts";
import type { SshOptions } from "../../../tools/recovery/ssh-options.ts";
import { shellQuote } from "../../../base/shell-quote.ts";

export const sshFlags: readonly FlagSpec[] = [
  {
    name: "ssh",
    type: "string",
    initial: "ssh",
    usage: "SSH command with options, such as 'ssh -p 2222 -i key'",
  },
  { name: "sudo", type: "bool", initial: false, usage: "run remote commands as root with passwordless sudo" },
];

export function sshOptionsOf(flags: FlagSet): SshOptions {
  const ssh = flags
    .text("ssh")
    .split(/\s+/)
    .filter((word) => word !== "");
  return { ssh, isSudo: flags.bool("sudo") };
}

/** Formats the options as flags for a printed command. */
export function formatSshFlags({ ssh, isSudo }: SshOptions): string[] {
  const command = ssh.join(" ");
  return [...(command === "ssh" ? [] : [shellQuote(`--ssh=${command}`)]), ...(isSudo ? ["--sudo"] : [])];
}
