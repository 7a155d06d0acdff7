/**
 * Sends the queries of one lookup to the system's name servers. If a server fails or is briefly silent, the next is
 * queried too. No query is abandoned before the timeout, so a distant server's response still counts. For "no such
 * host", earlier servers take precedence, because internal names are unknown to public servers.
 */
import { promises as dns } from "node:dns";

/** Authoritative negative results; querying another server would not help. */
export const notFoundCodes: ReadonlySet<string> = new Set(["ENOTFOUND", "ENODATA"]);

/** After this delay, the next server is queried too. */
const headStartMs = 300;
/**
 * After this long, a later server's "no such host" is accepted and the query is resent, because datagrams can be lost.
 */
const silenceMs = 1000;

interface Server {
  readonly resolver: dns.Resolver;
  isSilent: boolean;
}

type Query<T> = (resolver: dns.Resolver) => Promise<T>;

export interface NameServersOptions {
  /** `host:port`, in order of preference. */
  readonly servers: readonly string[];
  /** The timeout of one query, which is resent until then. */
  readonly timeoutMs: number;
}

export class NameServers {
  /** Unresponsive servers come last. */
  #servers: readonly Server[];

  constructor({ servers, timeoutMs }: NameServersOptions) {
    this.#servers = servers.map((server) => {
      const resolver = new dns.Resolver({ timeout: timeoutMs, tries: 1 });
      // Node drops the zone of `fe80::1%eth0`. The resolver keeps it when it reads resolv.conf itself.
      if (!server.includes("%")) resolver.setServers([server]);
      return { resolver, isSilent: false };
    });
  }

  /** Rejects with the error of the server that takes precedence. The error has a c-ares code. */
  query<T>(query: Query<T>): Promise<T> {
    const servers = this.#servers;
    const errors = new Map<Server, NodeJS.ErrnoException>();
    const timers: NodeJS.Timeout[] = [];
    let queriedCount = 0;
    const result = new Promise<T>((resolve, reject) => {
      const rejectIfDecided = (): void => {
        for (const server of servers) {
          const error = errors.get(server);
          if (error === undefined && !server.isSilent) return;
          if (notFoundCodes.has(error?.code ?? "")) return reject(error);
        }
        const first = errors.get(servers[0]);
        if (errors.size === servers.length && first !== undefined) reject(first);
      };
      const queryNext = (count: number): void => {
        if (queriedCount !== count || count === servers.length) return;
        const server = servers[queriedCount++];
        const markResponsive = (): boolean => (server.isSilent = false);
        resendUntilSettled(() => query(server.resolver), timers).then(
          (found) => {
            markResponsive();
            resolve(found);
          },
          (error: NodeJS.ErrnoException) => {
            errors.set(server, error);
            queryNext(queriedCount);
            rejectIfDecided();
          },
        );
        const markSilent = (): void => {
          if (errors.has(server)) return;
          server.isSilent = true;
          rejectIfDecided();
        };
        timers.push(setTimeout(queryNext, headStartMs, queriedCount), setTimeout(markSilent, silenceMs));
      };
      queryNext(0);
    });
    return result.finally(() => {
      for (const timer of timers) clearTimeout(timer);
      this.#servers = [...servers].sort((a, b) => Number(a.isSilent) - Number(b.isSilent));
    });
  }

  /** Cancels the queries in flight. */
  close(): void {
    for (const { resolver } of this.#servers) resolver.cancel();
  }
}

/** Repeats a query until there is a response or an error. */
function resendUntilSettled<T>(send: () => Promise<T>, timers: NodeJS.Timeout[]): Promise<T> {
  return new Promise((resolve, reject) => {
    const begin = (): void => void send().then(resolve, reject);
    begin();
    timers.push(setInterval(begin, silenceMs));
  });
}
