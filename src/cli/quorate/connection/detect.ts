/** Sets the connection flags from the files of a Kubernetes control-plane node, if the default endpoint does not work. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { printableText } from "../../../base/printable-text.ts";
import { Channel } from "../../../client/channel.ts";
import { NodeClock } from "../../../platform/node/clock.ts";
import { NodeNetwork } from "../../../platform/node/network.ts";
import { createStderrLogger } from "../../../platform/node/stderr-logger.ts";
import { shellQuote } from "../../../base/shell-quote.ts";
import type { Invocation } from "../../shared/command.ts";
import { CommandFailure, ExitCode } from "../../shared/failure.ts";
import type { FlagValues } from "./node-files.ts";

/** Without any of these, the machine is no Kubernetes node and the YAML parser is not loaded. */
const markers = ["etc/kubernetes", "etc/rancher", "var/lib/rancher"];
const defaultDialTimeoutMs = 2_000;

/**
 * @param root - the root directory; `/` except in tests.
 * @returns the distribution whose files were used.
 * @throws {CommandFailure} if the default endpoint fails and the node's files cannot be used.
 */
export async function detectConnection({ flags, terminal }: Invocation, root: string): Promise<string | undefined> {
  if (!markers.some((marker) => existsSync(join(root, marker)))) return undefined;
  const nodes = await (await import("./node-files.ts")).readNodeFiles(root);
  const timeoutMs = flags.duration("dial-timeout") > 0 ? flags.duration("dial-timeout") : defaultDialTimeoutMs;
  const endpoints = flags.list("endpoints").join(",");
  if (nodes.length === 0 || (await isServing({ endpoints }, timeoutMs))) return undefined;

  const usable = nodes.filter((node) => node.problem === undefined);
  if (usable.length === 0) {
    const problems = nodes.map(
      ({ distribution, problem }) => `This looks like a ${distribution} node, but ${problem}.`,
    );
    const advice = "To connect without these files, pass --endpoints, --cacert, --cert and --key.";
    const message = [`${endpoints} does not serve plaintext clients.`, ...problems, advice].map(printableText);
    throw new CommandFailure(ExitCode.BadConnection, message.join("\n"));
  }
  // An uninstalled distribution may have left its files.
  const serving = usable.length > 1 ? await Promise.all(usable.map((node) => isServing(node.flags, timeoutMs))) : [];
  const chosen = usable[Math.max(serving.indexOf(true), 0)];
  const peer = await substitute(chosen.flags, chosen.peers ?? [], timeoutMs);
  const values = Object.entries({ ...chosen.flags, ...(peer !== undefined && { endpoints: peer }) });
  for (const [name, value] of values) flags.set(name, value);
  const words = values.map(([name, value]) => shellQuote(`--${name}=${value}`));
  const local = `this ${chosen.distribution} node's etcd`;
  const used = peer === undefined ? local : `another member, because ${local} does not respond`;
  terminal.error.write(`Using ${used}: ${printableText(words.join(" "))}\n`);
  return chosen.distribution;
}

/** The first of `peers` that serves, if the local member does not. */
async function substitute(local: FlagValues, peers: readonly string[], timeoutMs: number): Promise<string | undefined> {
  if (peers.length === 0 || (await isServing(local, timeoutMs))) return undefined;
  const serving = await Promise.all(peers.map((endpoints) => isServing({ ...local, endpoints }, timeoutMs)));
  return peers.find((_, at) => serving[at]);
}

/** Whether the first connection attempt to any of the endpoints reaches a gRPC server. */
async function isServing(values: FlagValues, dialTimeoutMs: number): Promise<boolean> {
  const { endpoints = "", cacert: caFile, cert: certFile, key: keyFile }: Partial<FlagValues> = values;
  const channel = new Channel({
    network: new NodeNetwork(),
    clock: new NodeClock(),
    random: { float: () => Math.random() },
    log: createStderrLogger("fatal"),
    endpoints: endpoints.split(","),
    security: (caFile ?? certFile) === undefined ? undefined : { caFile, certFile, keyFile },
    dialTimeoutMs,
    keepaliveTimeMs: 0,
    keepaliveTimeoutMs: 0,
    maxSendBytes: 0,
    maxReceiveBytes: 0,
  });
  await channel.firstAttempts(dialTimeoutMs);
  const isConnected = channel.nextConnection() !== undefined;
  channel.close();
  return isConnected;
}
