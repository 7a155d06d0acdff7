/** A virtual cluster whose members serve gRPC, and whose apply loops a test can pause. */
import { expect } from "vitest";
import { type FailpointName, Failpoints } from "../../src/base/failpoints.ts";
import type { Method } from "../../src/client/methods.ts";
import { GrpcClient } from "../../src/grpc/client.ts";
import { HealthService } from "../../src/grpc/health.ts";
import type { TlsIdentity } from "../../src/platform/network.ts";
import type { MemberConfig } from "../../src/server/contract/config.ts";
import { registerServices, type Services } from "../../src/server/services/register.ts";
import { connectionPair } from "./memory-connection.ts";
import { OverwritingServer } from "./overwriting-server.ts";
import { call, TypedStream } from "./service-member.ts";
import { VirtualCluster, type VirtualMember } from "./virtual-cluster.ts";

export class ServedMember {
  readonly virtual: VirtualMember;
  readonly #cluster: VirtualCluster;
  readonly #failpoints: Failpoints;
  readonly #tls: TlsIdentity | undefined;
  services!: Services;
  #client!: GrpcClient;
  #paused: Promise<void> = Promise.resolve();

  constructor(cluster: VirtualCluster, virtual: VirtualMember, tls?: TlsIdentity) {
    this.#tls = tls;
    this.virtual = virtual;
    this.#cluster = cluster;
    this.#failpoints = new Failpoints({
      panic: (message) => {
        throw new Error(message);
      },
      delay: () => this.#paused,
      random: () => 0,
      print: () => undefined,
    });
    virtual.failpoints = this.#failpoints.slots;
  }

  get member(): VirtualMember["member"] {
    return this.virtual.member;
  }

  get client(): GrpcClient {
    return this.#client;
  }

  /** Restarts the member with this configuration, and connects to it. */
  async restart(changes: Partial<MemberConfig> = {}): Promise<void> {
    await this.#cluster.run(this.member.stop());
    this.#cluster.crash(this.virtual);
    await this.#cluster.run(this.#cluster.start(this.virtual, changes));
    await this.#cluster.run(this.member.whenReady());
    const { clock } = this.virtual.platform;
    const server = new OverwritingServer({ clock, maxReceiveBytes: 64 << 20 });
    this.services = registerServices(server, this.member, { health: new HealthService() });
    const [near, far] = connectionPair(clock);
    far.tls = this.#tls;
    server.handleConnection(far);
    this.#client = new GrpcClient(near, { clock, authority: "test", maxSendBytes: 64 << 20 });
  }

  /** The member keeps replicating and voting. @returns a function that lets it apply entries again. */
  pauseApply(): () => void {
    return this.pauseAt("beforeApplyOneEntryNormal");
  }

  /** @returns a function that lets the member pass the failpoint again, and fails if the member never reached it. */
  pauseAt(point: FailpointName): () => void {
    let resume!: () => void;
    this.#paused = new Promise((resolve) => (resume = resolve));
    this.#failpoints.set(point, "sleep(1)");
    const failpoint = this.#failpoints.slots[point];
    return () => {
      expect(failpoint?.hits, `hits of ${point}`).toBeGreaterThan(0);
      this.#failpoints.clear(point);
      resume();
    };
  }

  /** Sends a request without advancing time. */
  send<Request extends object, Response>(
    method: Method<Request, Response>,
    fields: object,
    token?: string,
  ): Promise<Response> {
    return call(this.#client, method, fields, token === undefined ? {} : { metadata: { token } });
  }

  stream<Request, Response>(method: Method<Request, Response>, token?: string): TypedStream<Request, Response> {
    return new TypedStream(this.#client, method, token === undefined ? {} : { metadata: { token } });
  }

  /** Like {@link send}, but cancels the request when `signal` aborts. */
  sendUntil<Request extends object, Response>(
    signal: AbortSignal,
    method: Method<Request, Response>,
    fields: object,
  ): Promise<Response> {
    return call(this.#client, method, fields, { signal });
  }

  call<Request extends object, Response>(
    method: Method<Request, Response>,
    fields: object,
    token?: string,
  ): Promise<Response> {
    return this.#cluster.run(this.send(method, fields, token));
  }
}

export interface ServedCluster {
  readonly cluster: VirtualCluster;
  readonly leader: ServedMember;
  readonly follower: ServedMember;
  readonly other: ServedMember;
  readonly members: readonly ServedMember[];
}

/** @param tls - the identity of the clients. */
export async function startServedCluster(
  changes: Partial<MemberConfig> = {},
  tls?: TlsIdentity,
): Promise<ServedCluster> {
  const cluster = await VirtualCluster.bootstrap(3, { bcryptCost: 4, ...changes });
  const members = cluster.members.map((virtual) => new ServedMember(cluster, virtual, tls));
  for (const member of members) await member.restart();
  // The cluster version is decided, and the peers count as connected for the reconfiguration check.
  await cluster.scheduler.runFor(6_000);
  await cluster.leader();
  const [leader] = members.filter(({ virtual }) => virtual.isLeader);
  const [follower, other] = members.filter((member) => member !== leader);
  return { cluster, leader, follower, other, members };
}

/** @returns "ok", or the message of the error. */
export function outcomeOf(response: Promise<unknown>): Promise<string> {
  return response.then(
    () => "ok",
    (error: Error) => error.message.replace(/^.*?etcdserver: /, ""),
  );
}
