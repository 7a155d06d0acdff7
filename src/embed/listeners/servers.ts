/** The listeners of a member and the servers on them: gRPC, client HTTP, metrics and peers. */
import { addressText } from "../../platform/address.ts";
import type { GrpcServer } from "../../grpc/server.ts";
import { openFileLimit } from "../../http-api/metrics/runtime-metrics.ts";
import type { HttpServer } from "../../http-api/server.ts";
import { PeerServer } from "../../peer/server.ts";
import type { Timer } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Platform } from "../../platform/platform.ts";
import type { Member } from "../../server/contract/member.ts";
import { listenerLimits } from "./connection-limits.ts";
import { monitorFileDescriptors } from "./fd-monitor.ts";
import type { FlagValues } from "../settings/flags.ts";
import { ListenError, Listeners } from "./listeners.ts";
import type { HttpRoutes } from "./http-routes.ts";
import type { Settings } from "../settings/settings.ts";
import { isSecureUrl, type MemberTls } from "../settings/tls-settings.ts";

/** All sockets and HTTP servers of a member. */
export class Servers {
  readonly #client: Listeners;
  readonly #clientHttp: Listeners;
  readonly #metrics: Listeners;
  readonly #peer: Listeners;
  readonly #httpServers: HttpServer[] = [];
  readonly peerServer: PeerServer;
  readonly #fdMonitor: Timer;
  /** With `--listen-client-http-urls`, the client port serves only gRPC. */
  readonly #hasSeparateHttp: boolean;

  constructor(platform: Platform, values: FlagValues, log: Logger) {
    const hasMetricsListener = values["listen-metrics-urls"].length > 0;
    const reporting = { clock: platform.clock, log };
    const { clients, probes, peers } = listenerLimits(openFileLimit(platform.disk), hasMetricsListener, reporting);
    const options = socketOptions(values, log);
    this.#client = new Listeners(platform, clients, options);
    this.#clientHttp = new Listeners(platform, clients, options);
    this.#metrics = new Listeners(platform, probes, options);
    this.#peer = new Listeners(platform, peers, options);
    this.peerServer = new PeerServer(platform);
    this.#fdMonitor = monitorFileDescriptors(platform);
    this.#hasSeparateHttp = values["listen-client-http-urls"].length > 0;
  }

  async bind({ values }: Settings, { client: tls, peer: peerTls }: MemberTls, log: Logger): Promise<void> {
    const duplicate = values["listen-client-urls"].find((url) => values["listen-client-http-urls"].includes(url));
    if (duplicate !== undefined) {
      throw new ListenError(
        `cannot bind both --listen-client-urls and --listen-client-http-urls on the same url ${duplicate}`,
      );
    }
    log.info("configuring peer listeners", { "listen-peer-urls": values["listen-peer-urls"] });
    for (const url of values["listen-peer-urls"]) {
      if (isSecureUrl(url) && peerTls === undefined) {
        const host = url.replace(/^\w+:\/\//, "");
        throw new ListenError(`cannot listen on TLS for ${host}: KeyFile and CertFile are not presented`);
      }
      if (url.startsWith("http:"))
        warnAboutUnusedTls(
          { url, side: "peer", hasFiles: peerTls !== undefined, hasClientCertAuth: values["peer-client-cert-auth"] },
          log,
        );
      await this.#peer.bind(url, peerTls);
    }
    log.info("configuring client listeners", { "listen-client-urls": values["listen-client-urls"] });
    for (const [listeners, urls] of [
      [this.#client, values["listen-client-urls"]],
      [this.#clientHttp, values["listen-client-http-urls"]],
    ] as const) {
      for (const url of urls) {
        if (isSecureUrl(url) && tls === undefined) {
          throw new ListenError(
            `TLS key/cert (--cert-file, --key-file) must be provided for client url ${url} with HTTPS scheme`,
          );
        }
        if (!isSecureUrl(url))
          warnAboutUnusedTls(
            { url, side: "client", hasFiles: tls !== undefined, hasClientCertAuth: values["client-cert-auth"] },
            log,
          );
      }
      await listeners.bindAll(urls, tls);
    }
    for (const url of values["listen-metrics-urls"]) {
      if (isSecureUrl(url) && tls === undefined) {
        throw new ListenError("client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url");
      }
      await this.#metrics.bind(url, tls);
    }
  }

  /** Serves the peer port until {@link openPeers}. The caller closes `peers`. */
  openPeersEarly(peers: PeerServer): void {
    this.#peer.serve({ peers });
  }

  openPeers(member: Member, log: Logger): void {
    member.registerPeerEndpoints(this.peerServer);
    this.#peer.serve({ peers: this.peerServer });
    for (const address of this.#peer.addresses) log.info("serving peer traffic", { address: addressText(address) });
  }

  /** Starts serving HTTP before the member is ready. gRPC calls wait until {@link openClients}. */
  openHttp({ client, metrics }: HttpRoutes, grpc: GrpcServer, log: Logger): void {
    this.#httpServers.push(client, metrics);
    this.#client.serve({ grpc, http: this.#hasSeparateHttp ? undefined : client, holdsGrpc: true });
    this.#clientHttp.serve({ grpc, http: client, servesGrpc: false });
    this.#metrics.serve({ grpc, http: metrics, servesGrpc: false });
    for (const address of this.#metrics.addresses) log.info("serving metrics", { address: addressText(address) });
  }

  openClients({ client }: HttpRoutes, grpc: GrpcServer, log: Logger): void {
    this.#client.serve({ grpc, http: this.#hasSeparateHttp ? undefined : client });
    logServing(this.#client, this.#hasSeparateHttp ? "grpc" : "grpc+http", log);
    logServing(this.#clientHttp, "http", log);
  }

  /** Stops accepting. */
  async close(): Promise<void> {
    for (const http of this.#httpServers) http.close();
    await Promise.all([this.#client.close(), this.#clientHttp.close(), this.#metrics.close()]);
  }

  /** Closes all remaining connections. Peers are served until now, because shutdown includes a leadership transfer. */
  destroy(): void {
    this.#fdMonitor.cancel();
    void this.#peer.close();
    this.peerServer.close();
    for (const http of this.#httpServers) http.destroy();
  }
}

/** SO_REUSEADDR is always set. Without it, a restarted member could not bind while old connections are in TIME_WAIT. */
function socketOptions(values: FlagValues, log: Logger): { reusesPort: boolean } {
  const [reusesPort, reusesAddress] = [values["socket-reuse-port"], values["socket-reuse-address"]];
  if (reusesPort || reusesAddress) {
    log.info("configuring socket options", { "reuse-address": reusesAddress, "reuse-port": reusesPort });
  }
  return { reusesPort };
}

function logServing(listeners: Listeners, traffic: string, log: Logger): void {
  for (const { address, isSecure } of listeners.endpoints) {
    const fields = { traffic, address: addressText(address) };
    if (isSecure) log.info("serving client traffic securely", fields);
    else log.info("serving client traffic insecurely; this is strongly discouraged!", fields);
  }
}

interface PlainUrl {
  readonly url: string;
  readonly side: "client" | "peer";
  readonly hasFiles: boolean;
  readonly hasClientCertAuth: boolean;
}

/** Warns if TLS is configured but this plaintext URL does not use it. */
function warnAboutUnusedTls({ url, side, hasFiles, hasClientCertAuth }: PlainUrl, log: Logger): void {
  const fields = { [`${side}-url`]: url };
  const scheme = side === "peer" ? "scheme is HTTP" : "scheme is http or unix";
  if (hasFiles) log.warn(`${scheme} while key and cert files are present; ignoring key and cert files`, fields);
  if (!hasClientCertAuth) return;
  const flag = side === "peer" ? "--peer-client-cert-auth" : "--client-cert-auth";
  log.warn(`${scheme} while ${flag} is enabled; ignoring client cert auth for this URL`, fields);
}
