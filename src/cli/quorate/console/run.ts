/** Runs the console until SIGINT or SIGTERM. */
import { X509Certificate } from "node:crypto";
import { messageOf } from "../../../base/errors.ts";
import type { Client } from "../../../client/tools/client.ts";
import { apiErrorOf } from "../../../tools/console/server/api-error.ts";
import { loadAssets } from "../../../tools/console/server/assets.ts";
import type { Connection } from "../../../tools/console/server/connection.ts";
import { createHandlers } from "../../../tools/console/server/handlers.ts";
import { listen } from "../../../tools/console/server/http-server.ts";
import { readKeyPair } from "../../../platform/node/certificate-files.ts";
import { type Context, openContext } from "../../etcdctl/connect.ts";
import { aborted, untilSignal } from "../../etcdctl/until-signal.ts";
import type { Invocation } from "../../shared/command.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import type { FlagSet } from "../../shared/flags.ts";
import { openInspector } from "../inspector.ts";
import { wantsJson } from "../output-format.ts";
import { listenOptions } from "./listen-options.ts";

export async function runConsole(invocation: Invocation): Promise<void> {
  const { args, flags, terminal } = invocation;
  if (args.length > 0) throw badArguments("console takes no arguments");
  const address = listenOptions(flags);
  const context = await openContext(invocation, { isQuiet: true, userAgent: "quorate-console" });
  if (context.timeoutMs <= 0) throw badArguments("the console needs a positive --command-timeout");
  const connection = connectionOf(context, flags);
  // Wrong credentials are fatal. An unreachable cluster is not, because the console helps to diagnose it.
  await connection.client().catch((error: unknown) => {
    if (apiErrorOf(error).kind !== "unreachable") throw error;
  });
  const allowsWrites = flags.bool("allow-writes");
  const inspector = openInspector(context);
  const site = { assets: loadAssets(), handlers: createHandlers({ connection, inspector, allowsWrites }) };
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
  inspector.close();
}

function connectionOf(context: Context, flags: FlagSet): Connection {
  let client: Promise<Client> | undefined;
  return {
    endpoints: context.endpoints,
    timeoutMs: context.timeoutMs,
    user: userOf(flags),
    client: () =>
      (client ??= context.connect().catch((error: unknown) => {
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
