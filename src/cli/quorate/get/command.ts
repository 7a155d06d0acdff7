/** `quorate get`. The decoder is loaded only when the command runs. */
import type { Command } from "../../shared/command.ts";
import { nameFlags } from "../history/scope-flags.ts";
import { sourceFlags } from "../snapshot-flags.ts";
import { valueFlags } from "./value-flags.ts";

export const getCommand: Command = {
  name: "get",
  synopsis: "<key> | <type>/<name>",
  summary: "Shows a value from a cluster, a snapshot file or a backup, with Kubernetes objects decoded to YAML",
  description:
    "Prints the value of a key, or of all keys with a prefix. Kubernetes objects are decoded to YAML, and Secrets " +
    "are masked. With --snapshot or --from, no cluster is needed. The formats simple and yaml are the same; " +
    "manifest is for kubectl apply.",
  formats: ["simple", "yaml", "json", "manifest"],
  exitCodes: {
    1: "The key or revision does not exist, the cluster or file cannot be read, or a value has no manifest or cannot be decrypted.",
    2: "Authentication failed, or this node's certificates cannot be read.",
  },
  example: `  quorate get /registry/pods/default/web
  quorate get deployment/web -n shop -w manifest
  quorate get --prefix --keys-only /registry/deployments/ --snapshot backup.db
  quorate get /config/timeout --from s3://backups/etcd --time "1h ago"`,
  flags: [
    ...sourceFlags,
    { name: "rev", type: "unsigned", initial: 0n, usage: "revision to read (default: the latest)" },
    { name: "prefix", type: "bool", initial: false, usage: "show every key that starts with <key>" },
    { name: "keys-only", type: "bool", initial: false, usage: "show keys without values" },
    { name: "limit", type: "unsigned", initial: 0n, usage: "maximum number of keys (default: all)" },
    ...nameFlags,
    ...valueFlags,
  ],
  run: async (invocation) => (await import("./run.ts")).runGet(invocation),
};
