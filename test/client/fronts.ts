/** What stands between a client and the members: nothing, a gRPC proxy, or a load balancer. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { methods } from "../../src/client/methods.ts";
import { withClient } from "../support/client.ts";
import { eventually, type TestCluster } from "../support/cluster.ts";
import { freePorts, ServerProcess } from "../support/process.ts";

export interface Front extends AsyncDisposable {
  readonly endpoints: readonly string[];
}

export type StartFront = (cluster: TestCluster) => Promise<Front>;

export const direct: StartFront = ({ members }) =>
  Promise.resolve({
    endpoints: members.map(({ endpoint }) => endpoint),
    [Symbol.asyncDispose]: () => Promise.resolve(),
  });

export function grpcProxy(etcd: () => string, flags: readonly string[] = []): StartFront {
  return ({ members, folder }) =>
    launch(etcd(), (address) => [
      "grpc-proxy",
      "start",
      `--endpoints=${members.map(({ endpoint }) => endpoint).join(",")}`,
      `--listen-addr=${address}`,
      `--advertise-client-url=${address}`,
      `--data-dir=${join(folder, "proxy")}`,
      ...flags,
    ]);
}

/** Without health checks, like a Service whose endpoints are not updated yet. */
export function tcpBalancer(haproxy: () => string): StartFront {
  return ({ members, folder }) =>
    launch(haproxy(), (address) => {
      const lines = [
        "global\n  maxconn 1000",
        "defaults\n  mode tcp\n  timeout connect 5s\n  timeout client 10m\n  timeout server 10m\n  option redispatch",
        `listen etcd\n  bind ${address}\n  balance roundrobin`,
        ...members.map(({ name, ports }) => `  server ${name} 127.0.0.1:${ports.client}`),
      ];
      writeFileSync(join(folder, "haproxy.cfg"), `${lines.join("\n")}\n`);
      return ["-db", "-f", join(folder, "haproxy.cfg")];
    });
}

/** HAProxy in HTTP/2 mode, in front of one port. */
export function http2Balancer(haproxy: string, folder: string, port: number): Promise<Front> {
  return launch(haproxy, (address) => {
    const lines = [
      "global\n  maxconn 1000\n  nbthread 1",
      "defaults\n  mode http\n  timeout connect 5s\n  timeout client 10m\n  timeout server 10m\n  http-reuse always",
      `listen etcd\n  bind ${address} proto h2\n  server member 127.0.0.1:${port} proto h2`,
    ];
    writeFileSync(join(folder, "haproxy.cfg"), `${lines.join("\n")}\n`);
    return ["-db", "-f", join(folder, "haproxy.cfg")];
  });
}

/** Starts again on another port if the process exits, as it does when its port has been taken. */
async function launch(command: string, flagsFor: (address: string) => string[]): Promise<Front> {
  for (let attempt = 1; ; attempt++) {
    const [port] = await freePorts(1);
    const server = ServerProcess.spawn({ command, flags: flagsFor(`127.0.0.1:${port}`), env: {}, port, peerUrl: "" });
    await eventually(`${command} forwards a read`, async () => {
      if (!server.hasExited)
        await withClient(server.endpoint, (client) =>
          client.call(methods.range, { key: Uint8Array.of(1) }, { timeoutMs: 2000 }),
        );
    });
    if (!server.hasExited) return { endpoints: [server.endpoint], [Symbol.asyncDispose]: () => server.kill() };
    if (attempt === 3) throw new Error(server.lines.join("\n"));
  }
}
