/** A load balancer in front of a virtual member. Like nginx, it takes a limited number of streams on each connection. */
import { ErrorCode } from "../../src/http2/error-code.ts";
import { FrameType, maxStreamId, SettingId } from "../../src/http2/frame.ts";
import type { ChannelOptions } from "../../src/client/channel.ts";
import type { Connection } from "../../src/platform/network.ts";
import { connectionPair } from "./memory-connection.ts";
import { type Frame, frame, parseFrames, preface, uint32 } from "./raw-http2.ts";
import type { ServiceMember } from "./service-member.ts";

export const retirements = ["GOAWAY", "two-phase GOAWAY", "REFUSED_STREAM"] as const;

export interface FrontOptions {
  readonly streamsMax: number;
  readonly retirement?: (typeof retirements)[number];
  /** Announced as SETTINGS_MAX_CONCURRENT_STREAMS. */
  readonly concurrentMax?: number;
  /** Omits quorate's own setting, as a real proxy does. Otherwise the front passes for the member. */
  readonly isForeign?: boolean;
}

export interface RetiringFront {
  readonly channel: ChannelOptions;
  readonly connections: { accepted: number; open: number };
}

export async function startFront(running: ServiceMember, options: FrontOptions): Promise<RetiringFront> {
  const connections = { accepted: 0, open: 0 };
  await running.platform.network.listen({ host: "10.0.0.1", port: 2400 }, (client) => {
    const [near, far] = connectionPair(running.platform.clock);
    running.server.handleConnection(far);
    connections.accepted++;
    connections.open++;
    relay(client, near, options, () => connections.open--);
  });
  return { channel: channelTo(running, 2400), connections };
}

export function channelTo({ platform }: ServiceMember, port: number): ChannelOptions {
  const limits = { keepaliveTimeMs: 0, keepaliveTimeoutMs: 0, maxSendBytes: 0, maxReceiveBytes: 0 };
  return { ...platform, ...limits, endpoints: [`10.0.0.1:${port}`], dialTimeoutMs: 2000 };
}

function relay(client: Connection, member: Connection, options: FrontOptions, onClosed: () => void): void {
  const { streamsMax, retirement = "GOAWAY" } = options;
  const lastId = 2 * streamsMax - 1;
  const goAway = (id: number): void =>
    void client.write(frame(FrameType.goAway, 0, 0, [...uint32(id), ...uint32(ErrorCode.noError)]));
  member.write(preface);
  const fromClient = splitFrames(preface.length, ({ type, flags, id, payload }) => {
    if (id <= lastId) member.write(frame(type, flags, id, payload));
    if (type !== FrameType.headers) return;
    if (retirement === "REFUSED_STREAM") {
      if (id > lastId) client.write(frame(FrameType.resetStream, 0, id, uint32(ErrorCode.refusedStream)));
    } else if (id === lastId) {
      if (retirement === "two-phase GOAWAY") goAway(maxStreamId);
      goAway(lastId);
    }
  });
  const fromMember = splitFrames(0, ({ type, flags, id, payload }) => {
    const isSettings = type === FrameType.settings && flags === 0;
    client.write(frame(type, flags, id, isSettings ? settingsOf(payload, options) : payload));
  });
  const close = (): void => {
    client.destroy();
    member.destroy();
  };
  client.setHandlers({ data: fromClient, end: close, drained() {}, closed: () => (close(), onClosed()) });
  member.setHandlers({ data: fromMember, end: close, drained() {}, closed: close });
}

function settingsOf(payload: Uint8Array, { concurrentMax, isForeign }: FrontOptions): number[] {
  const idAt = (index: number): number => Buffer.from(payload).readUint16BE(index - (index % 6));
  const kept = payload.filter((_, index) => isForeign !== true || idAt(index) !== SettingId.refusesOnlyUnprocessed);
  return [...kept, ...(concurrentMax === undefined ? [] : [0, 3, ...uint32(concurrentMax)])];
}

function splitFrames(skippedBytes: number, onFrame: (frame: Frame) => void): (chunk: Uint8Array) => void {
  let pending = Buffer.alloc(0);
  let start = skippedBytes;
  return (chunk) => {
    pending = Buffer.concat([pending, chunk]);
    while (pending.length >= start + 9) {
      const end = start + 9 + pending.readUIntBE(start, 3);
      if (pending.length < end) return;
      onFrame(parseFrames(pending.subarray(start, end))[0]);
      pending = pending.subarray(end);
      start = 0;
    }
  };
}
