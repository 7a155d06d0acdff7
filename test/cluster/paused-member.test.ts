/** A member that resumes after a pause finds requests in its sockets whose clients have given up, and may have moved on. */
import { once } from "node:events";
import { connect } from "node:net";
import { setTimeout } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { bytes, get, put } from "../support/client.ts";
import { TestCluster } from "../support/cluster.ts";

const pauseMs = 400;

test("a write whose client closed the connection during the pause is not applied, unlike one whose client waits", async () => {
  const cluster = await TestCluster.bootstrap([undefined]);
  onTestFinished(() => cluster.close());
  const [member] = cluster.members;
  const socket = connect(member.ports.client, "127.0.0.1").on("error", () => undefined);
  socket.write("GET /version HTTP/1.1\r\nHost: etcd\r\n\r\n");
  await once(socket, "data");
  await member.withClient(async (patient) => {
    await put(patient, "warm", "1");
    const abandoned = await member.withClient(async (client) => {
      await put(client, "warm", "2");
      member.process?.signal("SIGSTOP");
      await setTimeout(pauseMs);
      const body = JSON.stringify({ key: btoa("json"), value: btoa("1") });
      const request = `POST /v3/kv/put HTTP/1.1\r\nHost: etcd\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
      socket.end(request);
      // These wait in the listener's backlog.
      for (let count = 0; count < 40; count++) {
        const fresh = connect(member.ports.client, "127.0.0.1").on("error", () => undefined);
        await once(fresh.end(request), "finish");
      }
      const outcome = client.call(methods.put, { key: bytes("grpc"), value: bytes("1") }).catch(() => "failed");
      await setTimeout(pauseMs);
      return { outcome };
    });
    expect(await abandoned.outcome).toBe("failed");
    const waiting = put(patient, "patient", "1");
    await setTimeout(pauseMs);
    member.process?.signal("SIGCONT");
    await waiting;
    // A new connection is accepted after those in the backlog.
    await member.withClient((client) => put(client, "last", "1"));
    const values = await Promise.all(["json", "grpc", "patient"].map((key) => get(patient, key)));
    expect(values).toEqual([undefined, undefined, "1"]);
  });
});
