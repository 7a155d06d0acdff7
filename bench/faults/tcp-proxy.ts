/** Forwards one port to the same port of another address. While it is stopped, connections are refused. */
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { pipeline } from "node:stream";

export interface TcpProxy {
  start(): Promise<unknown>;
  /** @returns the number of connections that it closed. */
  stop(): number;
}

export function createTcpProxy(address: string, target: string, port: number): TcpProxy {
  const sockets = new Set<Socket>();
  const server = createServer({ noDelay: true }, (socket) => {
    sockets.add(socket);
    pipeline(socket, connect({ host: target, port, noDelay: true }), socket, () => sockets.delete(socket));
  });
  return {
    start: () => once(server.listen(port, address), "listening"),
    stop() {
      server.close();
      for (const socket of sockets) socket.destroy();
      return sockets.size;
    },
  };
}
