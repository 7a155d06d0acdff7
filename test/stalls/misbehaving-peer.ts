/**
 * A learner that responds to the leader's heartbeats, so that it is sent entries and then snapshots, but misbehaves on
 * the streams and snapshot transfers.
 */
import { once } from "node:events";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { formatId } from "../../src/membership/member.ts";
import { MessageEncoder } from "../../src/peer/message-codec.ts";
import { encodeMessage } from "../../src/wire/raft/message-codec.ts";
import { createMessage, createSnapshot, type Message, MessageType } from "../../src/wire/raft/types.ts";
import { eventually } from "../support/eventually.ts";
import { type Misbehaviour, misread } from "./misbehaviour.ts";
import { dial, pemOf, type Target, untilEvent } from "./target.ts";

const heartbeatMs = 400;
const bulkCount = 50;
const largeRequestBytes = 4_000_000;

export class MisbehavingPeer {
  /** Snapshot transfers that the leader has begun. */
  snapshots = 0;
  readonly #leader: Target;
  readonly #misbehaviour: Misbehaviour;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  #ids = { from: 0n, to: 0n, term: 0 };
  #fields = "";
  #heartbeats: NodeJS.Timeout | undefined;

  /** @param leader - its peer port. */
  constructor(leader: Target, misbehaviour: Misbehaviour) {
    this.#leader = leader;
    this.#misbehaviour = misbehaviour;
    const accept = (socket: Socket): void => void this.#accept(socket);
    const options = { allowHalfOpen: true };
    this.#server =
      leader.tls === undefined
        ? createServer(options, accept)
        : createTlsServer({ ...options, ...pemOf(leader.tls) }, accept);
  }

  /** Joins as a learner that claims to have the whole Raft log. @param client - connected to the leader. */
  async join(client: Client): Promise<void> {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    const { port } = this.#server.address() as AddressInfo;
    const peerURLs = [`${this.#leader.tls === undefined ? "http" : "https"}://127.0.0.1:${port}`];
    const { member } = await eventually("the learner is added", () =>
      client.call(methods.memberAdd, { peerURLs, isLearner: true }),
    );
    const { header, raftIndex, raftTerm } = await client.call(methods.status, {});
    this.#ids = { from: member!.ID, to: header!.memberId, term: Number(raftTerm) };
    this.#fields =
      `Host: localhost\r\nX-Server-From: ${formatId(member!.ID)}\r\nX-Raft-To: ${formatId(header!.memberId)}\r\n` +
      `X-Etcd-Cluster-Id: ${formatId(header!.clusterId)}\r\nX-Server-Version: 3.7.0\r\n`;
    const posts = this.#dial().resume();
    const post = (message: Message): void => void posts.write(this.#request("/raft", encodeMessage(message)));
    post({ ...this.#message(MessageType.AppResp), index: Number(raftIndex) });
    this.#heartbeats = setInterval(() => post(this.#message(MessageType.HeartbeatResp)), heartbeatMs);
  }

  async misbehave(): Promise<void> {
    const misbehaviour = this.#misbehaviour;
    if (misbehaviour === "sends half a request") this.#sendHalves();
    for (let count = misbehaviour === "cancels in bulk" ? bulkCount : 1; count > 0; count--) {
      for (const kind of ["message", "msgapp"]) {
        const socket = this.#dial();
        socket.write(`GET /raft/stream/${kind}/${formatId(this.#ids.from)} HTTP/1.1\r\n${this.#fields}\r\n`);
        await untilEvent(socket, "readable");
        this.#misread(socket);
      }
    }
  }

  close(): void {
    clearInterval(this.#heartbeats);
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #sendHalves(): void {
    const message = { ...this.#message(MessageType.Snap), snapshot: createSnapshot() };
    const body = new Uint8Array(largeRequestBytes);
    new MessageEncoder().write(message, body, 0);
    for (const path of ["/raft", "/raft/snapshot"]) {
      this.#dial().write(this.#request(path, body).subarray(0, largeRequestBytes / 2));
    }
  }

  /** Requests other than snapshots fail, as they do while a member is starting. */
  async #accept(socket: Socket): Promise<void> {
    this.#track(socket.on("error", () => undefined));
    await untilEvent(socket, "readable");
    if (!String(socket.read()).startsWith("POST /raft/snapshot")) return void socket.destroy();
    this.snapshots++;
    this.#misread(socket);
  }

  #misread(socket: Socket): void {
    if (this.#misbehaviour === "cancels in bulk") socket.destroy();
    else misread(socket, this.#misbehaviour);
  }

  #message(type: MessageType): Message {
    return { ...createMessage(type, this.#ids.to), ...this.#ids };
  }

  #request(path: string, body: Uint8Array): Buffer {
    return Buffer.concat([
      Buffer.from(`POST ${path} HTTP/1.1\r\n${this.#fields}Content-Length: ${body.length}\r\n\r\n`),
      body,
    ]);
  }

  #dial(): Socket {
    return this.#track(dial(this.#leader, "http/1.1"));
  }

  #track(socket: Socket): Socket {
    this.#sockets.add(socket);
    return socket.once("close", () => this.#sockets.delete(socket));
  }
}
