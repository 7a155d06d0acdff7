/** `quorate version`, also spelled `quorate --version`. */
import { goArchitecture, quorateVersion, versionText } from "../../embed/version.ts";
import { type Command, takesNoArguments } from "../shared/command.ts";
import { etcdVersion } from "../shared/version.ts";
import { wantsJson } from "./output-format.ts";

export const versionCommand: Command = {
  name: "version",
  summary: "Prints the version, as does --version",
  description: "Prints the version of this program, of the etcd release that it is compatible with, and of Node.js.",
  example: "quorate version -w json",
  isOffline: true,
  checkArguments: takesNoArguments,
  run({ flags, terminal }) {
    const versions = {
      quorate: quorateVersion,
      etcd: etcdVersion,
      node: process.versions.node,
      os: process.platform,
      arch: goArchitecture(),
    };
    const text = `quorate Version: ${quorateVersion}\n${versionText("etcd")}`;
    terminal.output.write(`${wantsJson(flags) ? JSON.stringify(versions) : text}\n`);
  },
};
