/** The encoded requests of the model's clients, and the data that they read. */
import { type Method, methods } from "../../src/client/methods.ts";
import { message } from "../support/raw-http2.ts";
import { call, put, type ServiceMember } from "../support/service-member.ts";

export const operations = ["put", "get", "txn", "stream", "watch"] as const;
export type Operation = (typeof operations)[number];
export const sizes = { small: 10_000, medium: 100_000, large: 400_000 } as const;
export type Size = keyof typeof sizes;

export interface Request {
  readonly path: string;
  readonly body: Uint8Array;
  /** At least this much must arrive. */
  readonly responseBytes: number;
  readonly staysOpen: boolean;
}

const lease = 1n;

function encode<Fields, Response>(method: Method<Fields, Response>, fields: object, responseBytes = 1): Request {
  const { path, request } = method;
  const body = message(request.encode(request.fromPartial(fields as never)).finish());
  return { path, body, responseBytes, staysOpen: path === methods.watch.path };
}

export const renewal = encode(methods.leaseKeepAlive, { ID: lease });

export function requestOf(operation: Operation, size: Size): Request {
  const [key, bytes] = [Buffer.from(size), sizes[size]];
  switch (operation) {
    case "put":
      return encode(methods.put, { key: Buffer.from("written"), value: Buffer.alloc(bytes) });
    case "get":
      return encode(methods.range, { key }, bytes);
    case "txn": {
      // Its request stays in memory while its response waits.
      const success = [{ requestRange: { key } }, { requestRange: { key: Buffer.alloc(bytes / 4, 1) } }];
      return encode(methods.txn, { success }, bytes);
    }
    case "stream":
      return encode(
        methods.rangeStream,
        { key: Buffer.from("0"), rangeEnd: Buffer.from(":"), limit: BigInt(bytes / sizes.small) },
        bytes,
      );
    case "watch":
      return encode(methods.watch, { createRequest: { key, startRevision: 1n } }, bytes);
  }
}

export async function fill(running: ServiceMember): Promise<void> {
  const { client, far } = running.connect();
  const listed = Array.from({ length: sizes.large / sizes.small }, (_, n) => [`${n}`, sizes.small] as const);
  // A stream must not take its first values as the size of all.
  const puts = [...Object.entries(sizes), ...listed, ["9", sizes.large] as const].map(([key, bytes]) =>
    put(client, key, Buffer.alloc(bytes)),
  );
  await running.run(Promise.all([...puts, call(client, methods.leaseGrant, { ID: lease, TTL: 3600n })]));
  far.destroy();
}
