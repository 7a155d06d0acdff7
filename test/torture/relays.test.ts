import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { expect, test } from "vitest";
import { freePorts } from "../support/process.ts";
import { Relays } from "./relays.ts";

// Only Linux routes all of 127.0.0.0/8 to the loopback interface.
test.runIf(process.platform === "linux")(
  "with delay and loss, data arrives late but complete and in order",
  async () => {
    const [port] = await freePorts(1);
    const addressOf = (member: number): string => `127.71.0.${1 + member}`;
    const relayOf = (member: number): string => `127.71.0.${101 + member}`;
    const sourceOf = (member: number): string => `127.71.0.${201 + member}`;
    const relays = new Relays({ addressOf, relayOf, sourceOf, port });
    let received = "";
    let sourceAddress: string | undefined;
    const server = createServer((socket: Socket) => {
      sourceAddress = socket.remoteAddress;
      socket.on("data", (chunk) => (received += String(chunk)));
      socket.on("end", () => socket.end("done"));
    });
    server.listen(port, addressOf(1));
    await once(server, "listening");
    try {
      await relays.open(2);
      relays.shape(0, { delayMs: 20, lossRate: 0.05 });
      const started = performance.now();
      const client = connect({ host: relayOf(1), port, localAddress: addressOf(0), noDelay: true });
      await once(client, "connect");
      let sent = "";
      for (let chunk = 0; chunk < 60; chunk++) {
        sent += `${chunk} `;
        client.write(`${chunk} `);
        await new Promise((resolve) => setTimeout(resolve, 1));
      }
      client.end();
      const [response] = (await once(client, "data")) as [Buffer];
      expect(response.toString()).toBe("done");
      expect(received).toBe(sent);
      expect(sourceAddress).toBe(sourceOf(0));
      expect(performance.now() - started).toBeGreaterThanOrEqual(20);
    } finally {
      relays.close();
      server.close();
    }
  },
);
