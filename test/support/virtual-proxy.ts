/** A gRPC proxy on the machine of a virtual member. */
import type { ChannelOptions } from "../../src/client/channel.ts";
import { GrpcServer } from "../../src/grpc/server.ts";
import { GrpcProxy } from "../../src/proxy/grpc/grpc-proxy.ts";
import { channelTo } from "./retiring-front.ts";
import type { ServiceMember } from "./service-member.ts";

/** @returns the proxy, and the options of its clients. */
export async function startVirtualProxy(
  running: ServiceMember,
  upstream: ChannelOptions,
): Promise<{ proxy: GrpcProxy; channel: ChannelOptions }> {
  const { platform } = running;
  const proxy = new GrpcProxy({
    platform,
    channel: upstream,
    namespace: "",
    keepsOrder: false,
    advertised: "",
    resolverPrefix: "",
    resolverTtlSeconds: 0,
    hostname: "proxy",
    syncIntervalMs: 0,
  });
  const server = new GrpcServer({ clock: platform.clock });
  proxy.register(server);
  await platform.network.listen({ host: "10.0.0.1", port: 2401 }, (connection) => server.handleConnection(connection));
  return { proxy, channel: channelTo(running, 2401) };
}
