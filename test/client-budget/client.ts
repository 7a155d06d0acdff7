/** A gRPC client with a given speed, distance and pause, connected directly or through an HTTP/2 proxy. */
import type { ServiceMember } from "../support/service-member.ts";
import { frameBytes, Link, Stream } from "./link.ts";
import type { Request } from "./requests.ts";

export const tickMs = 20;

export interface Conduct {
  /** In each direction, for all its calls together. */
  readonly bytesPerSecond: number;
  readonly roundTripMs: number;
  readonly receiveWindow: number;
  /** Like grpc-js and grpcio, it sends one request until that is blocked. grpc-go interleaves them. */
  readonly isSequential: boolean;
  /** The process stops, or only its application: then it still responds to PING. */
  readonly pause?: { readonly fromMs: number; readonly untilMs: number; readonly isProcess: boolean };
  /** Its requests share one buffer at the proxy, which spreads them over its connections. */
  readonly proxy?: { readonly bufferBytes: number; readonly connections: number };
}

export interface Call {
  readonly request: Request;
  readonly link: Link;
  readonly stream: Stream;
  /** Sent to the proxy. */
  offeredBytes: number;
  readBytes: number;
}

export class ModelClient {
  readonly links: Link[];
  readonly #conduct: Conduct;
  #calls: Call[] = [];
  #started = 0;
  readonly #sending = new RoundRobin();
  readonly #reading = new RoundRobin();

  constructor(running: ServiceMember, conduct: Conduct, host: string) {
    this.#conduct = conduct;
    const length = conduct.proxy?.connections ?? 1;
    this.links = Array.from({ length }, () => new Link(running, conduct.roundTripMs, conduct.receiveWindow, host));
  }

  start(request: Request): Call {
    const link = this.links[this.#started++ % this.links.length];
    const call = { request, link, stream: new Stream(), offeredBytes: 0, readBytes: 0 };
    this.#calls.push(call);
    this.#sending.calls.add(call);
    this.#reading.calls.add(call);
    return call;
  }

  tick(nowMs: number): void {
    const { pause, proxy, bytesPerSecond } = this.#conduct;
    const isPaused = pause !== undefined && nowMs >= pause.fromMs && nowMs < pause.untilMs;
    for (const link of this.links) {
      // It has stopped reading when it sends its last requests.
      if (pause?.isProcess === true && (isPaused || nowMs + tickMs === pause.fromMs)) link.far.stalled = true;
      else link.poll(nowMs);
    }
    if (isPaused) return;
    const bytes = (bytesPerSecond * tickMs) / 1000;
    if (proxy === undefined) this.#sending.serve(bytes, this.#conduct.isSequential, send);
    else this.#sendThroughProxy(bytes, proxy.bufferBytes);
    this.#reading.serve(bytes, false, read);
  }

  #sendThroughProxy(bytes: number, bufferBytes: number): void {
    this.#calls = this.#calls.filter(({ stream }) => stream.outcome === undefined);
    let freeBytes = bufferBytes;
    for (const call of this.#calls) {
      while (send(call, call.offeredBytes) > 0);
      freeBytes -= call.offeredBytes - call.stream.sentBytes;
    }
    this.#sending.serve(bytes, false, (call) => {
      const size = Math.min(call.request.body.length - call.offeredBytes, 4 * frameBytes, freeBytes);
      call.offeredBytes += size;
      freeBytes -= size - send(call, call.offeredBytes);
      return size;
    });
  }
}

function send({ link, stream, request }: Call, end?: number): number {
  if (end !== 0) link.open(stream, request.path);
  return link.send(stream, request.body, end, !request.staysOpen);
}

function read(call: Call): number {
  const { link, stream, request } = call;
  const size = Math.min(stream.receivedBytes - call.readBytes, frameBytes);
  call.readBytes += size;
  if (size > 0) link.grant(stream.id, size);
  if (request.staysOpen && stream.receivedBytes >= request.responseBytes) stream.outcome = "ok";
  return size;
}

/** Divides a rate among calls. */
class RoundRobin {
  readonly calls = new Set<Call>();
  #creditBytes = 0;

  /** @param transfer - returns the bytes that it has moved. */
  serve(bytes: number, isSequential: boolean, transfer: (call: Call) => number): void {
    this.#creditBytes = Math.min(this.#creditBytes + bytes, bytes);
    for (const call of this.calls) {
      if (call.stream.outcome !== undefined) this.calls.delete(call);
      while (this.#creditBytes > 0 && call.stream.outcome === undefined) {
        const size = transfer(call);
        if (size === 0) break;
        this.#creditBytes -= size;
        if (isSequential) continue;
        this.calls.delete(call);
        this.calls.add(call);
        break;
      }
    }
  }
}
