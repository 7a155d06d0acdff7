/** Runs the console until SIGINT or SIGTERM. */
import { X509Certificate } from "node:crypto";
import { messageOf } from "../../../base/errors.ts";
import type { Client } from "../../../client/tools/client.ts";
import { apiErrorOf } from "../../../tools/console/server/api-error.ts";
import { loadAssets } from "../../../tools/console/server/assets.ts";
import type { Connection } from "../../../tools/console/server/connection.ts";
import { createHandlers, createSnapshotHandlers, spacePrefixes } from "../../../tools/console/server/handlers.ts";
import { HistoryReads } from "../../../tools/console/server/history-reads.ts";
import { type Handler, listen } from "../../../tools/console/server/http-server.ts";
import { OwnRequests } from "../../../tools/diagnosis/own-requests.ts";
import { readKeyPair } from "../../../platform/node/certificate-files.ts";
import { NodeClock } from "../../../platform/node/clock.ts";
import { type Context, openContext } from "../../etcdctl/connect.ts";
import { aborted, untilSignal } from "../../etcdctl/until-signal.ts";
import type { Invocation } from "../../shared/command.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import type { FlagSet } from "../../shared/flags.ts";
import { shellOf } from "../doctor/shell.ts";
import { encryptionConfigFlag } from "../get/value-flags.ts";
import { decryptorOf } from "../get/view-options.ts";
import { archiveFlags } from "../history/archive-flags.ts";
import { openInspector } from "../inspector.ts";
import { wantsJson } from "../output-format.ts";
import { measureSnapshotFile } from "../space/snapshot.ts";
import { checkSourceFlags, processStarter } from "./history-process.ts";
import { listenOptions } from "./listen-options.ts";

export async function runConsole(invocation: Invocation): Promise<void> {
  const { args, flags, terminal } = invocation;
  if (args.length > 0) throw badArguments("console takes no arguments");
  const address = listenOptions(flags);
  const allowsWrites = flags.bool("allow-writes");
  const { handlers, close } = await (flags.changed("snapshot") ? openSnapshot : openCluster)(invocation);
  const site = { assets: loadAssets(), handlers };
  const server = await listen(address, site).catch((error: unknown) => {
    throw new CommandFailure(ExitCode.Error, `cannot serve on ${flags.text("listen")}: ${messageOf(error)}`);
  });
  const stop = untilSignal();
  const { url } = server;
  const mode = allowsWrites ? "writes allowed" : "read-only";
  terminal.output.write(
    wantsJson(flags) ? `${JSON.stringify({ url, allowsWrites })}\n` : `Console (${mode}): ${url}\n`,
  );
  terminal.flush();
  await aborted(stop);
  server.close();
  close?.();
}

interface Source {
  readonly handlers: ReadonlyMap<string, Handler>;
  readonly close?: () => void;
}

async function openSnapshot({ flags, terminal }: Invocation): Promise<Source> {
  if (flags.bool("allow-writes")) throw badArguments("--snapshot and --allow-writes cannot be combined");
  const stray = [...archiveFlags, encryptionConfigFlag].find(
    ({ name }) => name !== "identity-file" && flags.changed(name),
  );
  if (stray !== undefined) throw badArguments(`--snapshot and --${stray.name} cannot be combined`);
  if (flags.text("snapshot") === "") throw badArguments("--snapshot must name a file");
  const options = { limit: spacePrefixes, terminal, identityFile: flags.text("identity-file") };
  return { handlers: createSnapshotHandlers(await measureSnapshotFile(flags.text("snapshot"), options)) };
}

async function openCluster(invocation: Invocation): Promise<Source> {
  const { flags } = invocation;
  await checkSourceFlags(flags);
  const decryptor = decryptorOf(flags);
  const own = new OwnRequests("quorate-console", new NodeClock());
  const context = await openContext(invocation, { isQuiet: true, userAgent: own.userAgent });
  if (context.timeoutMs <= 0) throw badArguments("the console needs a positive --command-timeout");
  const connection = connectionOf(context, flags, own);
  // Wrong credentials are fatal. An unreachable cluster is not, because the console helps to diagnose it.
  await connection.client().catch((error: unknown) => {
    if (apiErrorOf(error).kind !== "unreachable") throw error;
  });
  const shell = shellOf(context, { mayLackVariables: true });
  const inspector = openInspector(context, own, shell);
  const history = new HistoryReads(processStarter(flags, context, shell, own), new NodeClock());
  const settings = { allowsWrites: flags.bool("allow-writes"), hasBackup: flags.changed("from") };
  return {
    handlers: createHandlers({ connection, inspector, shell, decryptor, history, ...settings }),
    close() {
      inspector.close();
      history.close();
    },
  };
}

function connectionOf(context: Context, flags: FlagSet, own: OwnRequests): Connection {
  let client: Promise<Client> | undefined;
  return {
    endpoints: context.endpoints,
    timeoutMs: context.timeoutMs,
    user: userOf(flags),
    client: () =>
      (client ??= context.connect(undefined, undefined, undefined, own.createClient).catch((error: unknown) => {
        client = undefined;
        throw error;
      })),
  };
}

function userOf(flags: FlagSet): string | undefined {
  if (flags.text("auth-jwt-token") !== "") return undefined;
  const user = flags.text("user");
  if (user !== "") return flags.text("password") === "" ? user.split(":", 1)[0] : user;
  if (flags.text("cert") === "") return undefined;
  const { cert } = readKeyPair(flags.text("cert"), flags.text("key"));
  // A repeated attribute is an array; etcd takes the last common name.
  return [new X509Certificate(cert).toLegacyObject().subject?.CN].flat().at(-1);
}
