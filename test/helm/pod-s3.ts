/** An S3 server that pods reach through a relay, because it listens on the loopback interface. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { startS3Server, type User } from "../s3/servers.ts";
import { nodeAddress } from "./kubelet/pod-network.ts";

export interface PodS3 {
  readonly endpoint: string;
  readonly podEndpoint: string;
  readonly stop: () => Promise<void>;
}

export async function startPodS3(users: readonly User[] = []): Promise<PodS3> {
  const server = await startS3Server("SeaweedFS", users);
  const relay = createServer((socket) => pipeline(socket, connect(server.port, "127.0.0.1"), socket, () => undefined));
  await once(relay.listen(0, nodeAddress), "listening");
  const stop = (): Promise<void> => {
    relay.close();
    return server.stop();
  };
  return {
    endpoint: server.endpoint,
    podEndpoint: `http://${nodeAddress}:${(relay.address() as AddressInfo).port}`,
    stop,
  };
}
