/** The version information that the programs report. */
import { etcdVersion } from "../membership/version.ts";

/** The version of quorate; must match package.json. */
export const quorateVersion = "0.9.0";

/** `etcd --version`, in etcd's form; the Node.js version replaces the Go version. */
export function versionText(prefix: string): string {
  return [
    `${prefix} Version: ${etcdVersion}`,
    "Git SHA: quorate",
    `Go Version: node${process.versions.node}`,
    `Go OS/Arch: ${process.platform}/${goArchitecture()}`,
  ].join("\n");
}

/** The architecture as Go names it. */
export function goArchitecture(): string {
  return process.arch === "x64" ? "amd64" : process.arch;
}
