/**
 * The fixture of the TLS tests: a certificate authority, server and client certificates, and members that stop with the
 * test.
 */
import { readFileSync } from "node:fs";
import { connect, type ConnectionOptions, type TLSSocket } from "node:tls";
import { CertificateAuthority, certificatesMissing, type Pair } from "./certificates.ts";
import { freePorts, removeFolder, temporaryFolder } from "./process.ts";
import { httpsRequest, TlsMember, type TlsMemberOptions } from "./tls-member.ts";

/** The name of a suite that needs certificates, with the reason when it is skipped. */
export function titleOf(suite: string): string {
  return certificatesMissing === undefined ? suite : `${suite} (skipped: ${certificatesMissing})`;
}

export class TlsFixture {
  readonly folder = temporaryFolder();
  readonly authority = new CertificateAuthority(this.folder);
  /** A certificate for localhost, valid for server and client authentication. */
  readonly server: Pair;
  readonly client: Pair;
  readonly #running: TlsMember[] = [];

  constructor() {
    const names = ["DNS:localhost", "IP:127.0.0.1"];
    this.server = this.authority.sign("server", { usage: ["serverAuth", "clientAuth"], names });
    this.client = this.authority.sign("k8sclient");
  }

  /** Flags for TLS on the client port, with client certificates required. */
  clientTlsFlags(pair: Pair = this.server): string[] {
    return tlsFlags("", pair, this.authority.cert);
  }

  /** Flags for TLS on the peer port, with client certificates required. */
  peerTlsFlags(pair: Pair = this.server): string[] {
    return tlsFlags("peer-", pair, this.authority.cert);
  }

  /** Waits until the member serves. */
  async start(flags: readonly string[], options: Partial<TlsMemberOptions> = {}): Promise<TlsMember> {
    const member = await this.launch(flags, options);
    await member.ready();
    return member;
  }

  async launch(flags: readonly string[], options: Partial<TlsMemberOptions> = {}): Promise<TlsMember> {
    const member = await TlsMember.launch({ folder: this.folder, ...options, flags });
    this.#running.push(member);
    return member;
  }

  /** Two members of one cluster with HTTPS peer URLs. @param optionsOf - returns the options of member 0 or 1. */
  async launchPair(optionsOf: (index: number) => Partial<TlsMemberOptions>): Promise<[TlsMember, TlsMember]> {
    const ports = await freePorts(4);
    const initialCluster = `m0=https://127.0.0.1:${ports[1]},m1=https://127.0.0.1:${ports[3]}`;
    const launch = (index: number): Promise<TlsMember> => {
      const { flags = [], ...options } = optionsOf(index);
      const own: [number, number] = [ports[2 * index], ports[2 * index + 1]];
      return this.launch(flags, { name: `m${index}`, ports: own, peerScheme: "https", initialCluster, ...options });
    };
    return [await launch(0), await launch(1)];
  }

  /** Whether the client port accepts this certificate. */
  acceptsClient(member: TlsMember, pair: Pair | undefined): Promise<boolean> {
    return this.#serves(member.port, pair);
  }

  /** Whether the peer port accepts this certificate. */
  acceptsPeer(member: TlsMember, pair: Pair): Promise<boolean> {
    return this.#serves(member.peerPort, pair);
  }

  async stopMembers(): Promise<void> {
    await Promise.all(this.#running.splice(0).map((member) => member.kill()));
  }

  close(): void {
    removeFolder(this.folder);
  }

  async #serves(port: number, pair: Pair | undefined): Promise<boolean> {
    try {
      return (await httpsRequest({ port, path: "/version", authority: this.authority, pair })).status === 200;
    } catch {
      return false; // the server closes the connection during or right after the handshake
    }
  }
}

function tlsFlags(prefix: "" | "peer-", { cert, key }: Pair, authority: string): string[] {
  return [
    `--${prefix}cert-file=${cert}`,
    `--${prefix}key-file=${key}`,
    `--${prefix}trusted-ca-file=${authority}`,
    `--${prefix}client-cert-auth`,
  ];
}

export interface HandshakeOptions extends Pick<ConnectionOptions, "minVersion" | "maxVersion" | "ciphers"> {
  readonly authority: CertificateAuthority;
  readonly pair?: Pair;
}

/** Performs a handshake with a member's client port. @returns the result of `inspect`; undefined if the handshake fails. */
export function handshake<T>(
  { port }: TlsMember,
  { authority, pair, ...tlsOptions }: HandshakeOptions,
  inspect: (socket: TLSSocket) => T,
): Promise<T | undefined> {
  const identity = pair === undefined ? {} : { cert: readFileSync(pair.cert), key: readFileSync(pair.key) };
  return new Promise((resolve) => {
    const options = { port, host: "127.0.0.1", ca: readFileSync(authority.cert), ...identity, ...tlsOptions };
    const socket = connect(options, () => {
      resolve(inspect(socket));
      socket.destroy();
    });
    socket.once("error", () => resolve(undefined));
  });
}
