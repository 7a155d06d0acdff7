/** A port that refuses connections for as long as a test needs it. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";

interface RefusingPort {
  readonly port: number;
  readonly close: () => void;
}

/** Uses the local port of a loopback connection: it has no listener, and no other process can bind it. */
export async function refusingPort(): Promise<RefusingPort> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const socket = connect((server.address() as AddressInfo).port, "127.0.0.1");
  await once(socket, "connect");
  return {
    port: (socket.address() as AddressInfo).port,
    close: () => {
      socket.destroy();
      server.close();
    },
  };
}
