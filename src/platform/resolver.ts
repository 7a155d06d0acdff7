/** Name resolution: DNS, the hosts file and the system's other sources. */

export interface Resolver {
  /**
   * IP addresses of a host, IPv4 first; an IP literal resolves to itself. Never empty.
   *
   * @throws {NetworkError} `ENOTFOUND`, ... with Go's text. By rejection.
   */
  lookupAddresses(host: string): Promise<readonly string[]>;
  /**
   * SRV records of one name, by priority.
   *
   * @param name - `_etcd-server._tcp.example.com`.
   * @throws {NetworkError} as above; a name without such records counts as unknown.
   */
  lookupServices(name: string): Promise<readonly ServiceRecord[]>;
}

export interface ServiceRecord {
  /** A fully qualified host name, with a trailing dot. */
  readonly target: string;
  readonly port: number;
  /** Lower values are preferred. Default 0. */
  readonly priority?: number;
  /** The relative weight among records of the same priority. Default 0, the lowest. */
  readonly weight?: number;
}
