/** A minimal OpenTelemetry trace collector for servers under test. */
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import { GrpcServer } from "../../src/grpc/server.ts";
import type { Listener } from "../../src/platform/network.ts";
import type { Platform } from "../../src/platform/platform.ts";

/** Fields of a message by number; nested ones are bytes. */
function fields(bytes: Uint8Array): Map<number, (Uint8Array | bigint | number)[]> {
  const reader = new BinaryReader(bytes);
  const found = new Map<number, (Uint8Array | bigint | number)[]>();
  while (reader.pos < reader.len) {
    const [field, wireType] = reader.tag();
    const value =
      wireType === WireType.LengthDelimited
        ? reader.bytes()
        : wireType === WireType.Bit64
          ? BigInt(reader.fixed64())
          : wireType === WireType.Bit32
            ? reader.fixed32()
            : BigInt(reader.uint64());
    found.set(field, [...(found.get(field) ?? []), value]);
  }
  return found;
}

const nested = (bytes: Uint8Array, field: number): Uint8Array[] => (fields(bytes).get(field) ?? []) as Uint8Array[];
const text = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? []).toString();

function attributes(list: readonly Uint8Array[]): Record<string, string> {
  return Object.fromEntries(
    list.map((bytes) => {
      const [value] = nested(bytes, 2);
      const [[, [held]]] = [...fields(value)];
      return [text(nested(bytes, 1)[0]), typeof held === "bigint" ? String(held) : text(held as Uint8Array)];
    }),
  );
}

export interface ReceivedSpan {
  readonly resource: Record<string, string>;
  readonly name: string;
  readonly traceId: string;
  readonly id: string;
  readonly parent: string;
  readonly attributes: Record<string, string>;
  readonly kind: number;
  readonly events: readonly string[];
  readonly times: readonly bigint[];
  readonly status: Uint8Array | undefined;
}

export class TraceCollector {
  readonly spans: ReceivedSpan[] = [];
  readonly #platform: Platform;
  readonly #server: GrpcServer;
  #listener: Listener | undefined;

  constructor(platform: Platform) {
    this.#platform = platform;
    this.#server = new GrpcServer({ clock: platform.clock });
  }

  /** Listens on 127.0.0.1. @returns the port. */
  async start(): Promise<number> {
    this.#server.unary("/opentelemetry.proto.collector.trace.v1.TraceService/Export", (call, request) => {
      for (const resourceSpans of nested(request.slice(), 1)) {
        const resource = attributes(nested(resourceSpans, 1).flatMap((bytes) => nested(bytes, 1)));
        for (const span of nested(resourceSpans, 2).flatMap((bytes) => nested(bytes, 2))) {
          const [found] = [fields(span)];
          this.spans.push({
            resource,
            name: text(nested(span, 5)[0]),
            traceId: Buffer.from(nested(span, 1)[0]).toString("hex"),
            id: Buffer.from(nested(span, 2)[0]).toString("hex"),
            parent: Buffer.from(nested(span, 4)[0] ?? []).toString("hex"),
            attributes: attributes(nested(span, 9)),
            kind: Number(found.get(6)![0]),
            events: nested(span, 11).map((event) => text(nested(event, 2)[0])),
            times: [found.get(7)![0] as bigint, found.get(8)![0] as bigint],
            status: nested(span, 15)[0],
          });
        }
      }
      call.respond(new Uint8Array(0));
    });
    this.#listener = await this.#platform.network.listen({ host: "127.0.0.1", port: 0 }, (connection) =>
      this.#server.handleConnection(connection),
    );
    return (this.#listener.address as { port: number }).port;
  }

  async close(): Promise<void> {
    await this.#listener?.close();
    this.#server.close();
  }
}
