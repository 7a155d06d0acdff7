/**
 * `etcd gateway start`. Errors go to the same streams as upstream's: some to stdout, without a log line.
 *
 * @see etcd server/etcdmain/gateway.go
 */
import { messageOf } from "../../../base/errors.ts";
import { isHostPort, splitHostPort } from "../../../base/host-port.ts";
import { quote } from "../../../base/quote.ts";
import { Url } from "../../../base/url.ts";
import { parseEndpoint, rejoinEndpoints } from "../../../client/endpoint.ts";
import { openFileLimit } from "../../../http-api/metrics/runtime-metrics.ts";
import { ConnectionLimiter } from "../../../platform/connection-limiter.ts";
import type { Address } from "../../../platform/address.ts";
import type { Platform } from "../../../platform/platform.ts";
import type { Resolver } from "../../../platform/resolver.ts";
import { discoverEndpoints, endpointCheck, type EndpointCheck } from "../../../proxy/discover-endpoints.ts";
import type { RemoteAddress } from "../../../proxy/gateway/remotes.ts";
import { TcpGateway } from "../../../proxy/gateway/tcp-gateway.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { CommandFailure, ExitCode } from "../../shared/failure.ts";
import type { FlagSet, FlagSpec } from "../../shared/flags.ts";
import type { Terminal } from "../../shared/terminal.ts";
import { stopOnSignals } from "../process-exit.ts";
import { serviceManager } from "../service-manager/notify.ts";
import { listenAddress, listenFailure } from "./host-port.ts";
import { commandLine, failOnStderr, proxyPlatform } from "./start.ts";

/** File descriptors reserved for the process. Each client uses two more: its connection and the connection to a member. */
const reservedFiles = 50;

const flags: readonly FlagSpec[] = [
  { name: "listen-addr", type: "string", initial: "127.0.0.1:23790", usage: "listen address" },
  { name: "discovery-srv", type: "string", initial: "", usage: "DNS domain used to bootstrap initial cluster" },
  {
    name: "discovery-srv-name",
    type: "string",
    initial: "",
    usage: "service name to query when using DNS discovery",
  },
  { name: "insecure-discovery", type: "bool", initial: false, usage: "accept insecure SRV records" },
  {
    name: "trusted-ca-file",
    type: "string",
    initial: "",
    usage:
      "path to the client server TLS CA file for verifying the discovered endpoints when discovery-srv is provided.",
  },
  { name: "endpoints", type: "list", initial: ["127.0.0.1:2379"], usage: "comma separated etcd cluster endpoints" },
  {
    name: "retry-delay",
    type: "duration",
    initial: 60_000,
    usage: "duration of delay before retrying failed endpoints",
  },
];

export const gatewayCommand: Command = {
  name: "gateway",
  summary: "gateway related command",
  commands: [{ name: "start", summary: "start the gateway", flags, run: startGateway }],
};

/** Runs until a signal ends the process. */
async function startGateway({ flags: given, processArguments, terminal }: Invocation): Promise<never> {
  const platform = proxyPlatform("info", "cli/etcd/proxies/gateway.ts");
  const { log } = platform;
  log.info("Running: ", { args: commandLine(processArguments) });
  const { remotes, check } = await membersOf(given, platform, terminal);
  const listenText = given.text("listen-addr");
  await rejectSelfEndpoint(listenText, remotes, platform.resolver, terminal);
  if (remotes.length === 0) throw failOnStdout(terminal, "no endpoints found");
  const gateway = await startListening(
    listenText,
    (listen) => {
      return new TcpGateway({
        platform,
        listen,
        remotes,
        retryDelayMs: given.duration("retry-delay"),
        check,
        limiter: connectionLimiter(platform),
      });
    },
    terminal,
  );
  stopOnSignals(log, () => {
    serviceManager().stopping();
    return gateway.stop();
  });
  serviceManager().ready(log);
  return new Promise<never>(() => undefined);
}

async function startListening(
  text: string,
  create: (listen: Address) => TcpGateway,
  terminal: Terminal,
): Promise<TcpGateway> {
  let address: Address = { host: "", port: 0 };
  try {
    address = listenAddress(text);
    const gateway = create(address);
    await gateway.start();
    return gateway;
  } catch (error) {
    throw failOnStderr(terminal, listenFailure(address, error));
  }
}

interface Members {
  readonly remotes: readonly RemoteAddress[];
  readonly check?: EndpointCheck;
}

async function membersOf(given: FlagSet, platform: Platform, terminal: Terminal): Promise<Members> {
  const discovery = {
    domain: given.text("discovery-srv"),
    serviceName: given.text("discovery-srv-name"),
    acceptsInsecure: given.bool("insecure-discovery"),
    caFile: given.text("trusted-ca-file"),
  };
  try {
    const records = await discoverEndpoints(discovery, platform);
    if (records.length > 0) {
      const remotes = records.map(({ target, ...rest }) => ({ host: target.replace(/\.$/, ""), ...rest }));
      return discovery.acceptsInsecure ? { remotes } : { remotes, check: await endpointCheck(discovery, platform) };
    }
  } catch (error) {
    throw failOnStderr(terminal, messageOf(error));
  }
  const endpoints = rejoinEndpoints(given.list("endpoints")).filter((endpoint) => endpoint !== "");
  const remotes = endpoints.map((endpoint) => {
    const text = hostPortOf(endpoint);
    if (!isHostPort(text)) throw failOnStdout(terminal, `error parsing endpoint ${quote(text)}`, "");
    const { host, port } = splitHostPort(text);
    return { host, port: Number.parseInt(port, 10) || 0 };
  });
  return { remotes };
}

/** The gateway only forwards bytes, so the scheme, user and password are ignored. */
function hostPortOf(endpoint: string): string {
  try {
    const { host } = Url.parse(endpoint);
    if (host !== "") return host;
  } catch {
    // A host and port without a scheme, or characters that are invalid in a URL.
  }
  return parseEndpoint(endpoint).authority;
}

/** A gateway that forwards to itself would loop until it runs out of file descriptors (CVE-2020-15114). */
async function rejectSelfEndpoint(
  listenText: string,
  remotes: readonly RemoteAddress[],
  resolver: Resolver,
  terminal: Terminal,
): Promise<void> {
  if (!isHostPort(listenText)) throw failOnStdout(terminal, `failed to validate listen address: ${listenText}`);
  const listen = splitHostPort(listenText);
  const lookup = async (host: string, what: string): Promise<readonly string[]> => {
    try {
      if (host === "") throw new Error("no such host");
      return await resolver.lookupAddresses(host);
    } catch {
      throw failOnStdout(terminal, `failed to resolve ${what} host: ${host}`);
    }
  };
  const listenAddresses = await lookup(listen.host, "listen");
  for (const { host, port } of remotes) {
    const addresses = await lookup(host, "endpoint");
    const same =
      String(port) === listen.port ? addresses.find((address) => listenAddresses.includes(address)) : undefined;
    if (same === undefined) continue;
    const route = `${host}:${port}->${same}:${port}`;
    throw failOnStdout(
      terminal,
      `SRV or endpoint (${route}) should not resolve to the gateway listen addr (${listenText})`,
    );
  }
}

function connectionLimiter({ clock, disk, log }: Platform): ConnectionLimiter {
  const limit = openFileLimit(disk);
  const files = limit > 0 ? limit : Number.MAX_SAFE_INTEGER;
  const max = Math.max(1, Math.floor((files - reservedFiles) / 2));
  return new ConnectionLimiter(max, clock, () => {
    log.warn("too many client connections; closing inactive or new ones", { "connections-limit": max });
  });
}

/** Prints `text` to stdout and returns a failure with exit code 1. */
function failOnStdout(terminal: Terminal, text: string, end = "\n"): CommandFailure {
  terminal.output.write(text + end);
  return new CommandFailure(ExitCode.Error, undefined);
}
