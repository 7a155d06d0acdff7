/** `quorate console`: flags and help. The server and the page's assets are loaded only when it runs. */
import type { Command } from "../../shared/command.ts";
import { encryptionConfigFlag } from "../get/value-flags.ts";
import { archiveFlags } from "../history/archive-flags.ts";
import { snapshotFlags } from "../snapshot-flags.ts";
import { readerFlagName } from "./history-messages.ts";

export const consoleCommand: Command = {
  name: "console",
  summary: "Serves a web console for the cluster's health, keys, changes, load and space, and prints its URL",
  description:
    "Serves a web console until it is interrupted. The console acts with the credentials of the connection flags, " +
    "so the printed URL contains a random access token. It is read-only unless --allow-writes is given. " +
    "With --from, the Changes screen also reads a backup. With --snapshot it needs no cluster, and shows what fills that file.",
  exitCodes: {
    0: "The console was interrupted.",
    1: "The --listen address cannot be used, or the snapshot or backup cannot be read.",
    2: "Authentication failed, or this node's certificates cannot be read.",
  },
  example:
    "  quorate console --endpoints=127.0.0.1:2379\n  quorate console --from s3://backups/etcd\n  quorate console --snapshot backup.db",
  flags: [
    {
      name: "allow-writes",
      type: "bool",
      initial: false,
      usage: "allow creating, editing, deleting and restoring keys",
    },
    {
      name: "listen",
      type: "string",
      initial: "127.0.0.1:0",
      usage: "HOST:PORT to serve on; port 0 picks a free port, and an address other than loopback requires TLS",
    },
    {
      name: "listen-cert",
      type: "string",
      initial: "",
      usage: "serve HTTPS with this certificate file",
      completes: "file",
    },
    { name: "listen-key", type: "string", initial: "", usage: "key file of --listen-cert", completes: "file" },
    encryptionConfigFlag,
    ...snapshotFlags.filter(({ name }) => name !== "identity-file"),
    ...archiveFlags,
    { name: readerFlagName, type: "bool", initial: false, usage: "read history for a console", isHidden: true },
  ],
  run: async (invocation) =>
    invocation.flags.bool(readerFlagName)
      ? (await import("./history-reader.ts")).serveHistory(invocation)
      : (await import("./run.ts")).runConsole(invocation),
};
