/** The head of a request to the JSON gateway, and the gRPC call that it stands for. */
import type { CallOrigin } from "../../grpc/calls.ts";
import type { Route } from "../../grpc/server-connection.ts";
import type { GrpcServer } from "../../grpc/server.ts";
import type { Address } from "../../platform/address.ts";
import type { Pausable } from "../../platform/job-queue.ts";
import { Code } from "../../wire/errors.ts";
import { methodTypes } from "../../wire/gen/schema.ts";
import { messageType, type MessageType } from "../../wire/message-type.ts";
import { type Metadata, readMetadata, readTimeout } from "./metadata.ts";
import { gatewayRoutes } from "./routes.ts";
import type { Status } from "./status.ts";

export interface GatewayRequest {
  readonly method: string;
  readonly path: string;
  /** Names in lower case. */
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  readonly remote: Address;
  readonly origin: CallOrigin;
  /** True for HTTP/1 and WebSocket. */
  readonly isHttp1?: boolean;
  /** Paused while earlier parts of the body are being decoded. */
  readonly body: Pausable;
  /** Received bytes that have not been passed on yet. */
  readonly pendingBytes?: () => number;
}

export interface ResolvedRequest {
  readonly route: Route;
  readonly requestType: MessageType;
  readonly responseType: MessageType;
  readonly metadata: Metadata;
  /** 0 = no deadline. */
  readonly timeoutMs: number;
}

/** @returns a status if the path, the method or a header is invalid. */
export function resolveRequest(grpc: GrpcServer, request: GatewayRequest): ResolvedRequest | Status {
  const path = gatewayRoutes.get(request.path);
  const route = path === undefined ? undefined : grpc.route(path);
  if (path === undefined || route === undefined) return { code: Code.NotFound, message: "Not Found" };
  if (request.method !== "POST") return { code: Code.Unimplemented, message: "Method Not Allowed" };
  const timeoutMs = readTimeout(headerOf(request, "grpc-timeout"));
  if (typeof timeoutMs !== "number") return timeoutMs;
  const { headers, remote } = request;
  const metadata = readMetadata(headers, "host" in remote ? remote.host : remote.path);
  if ("code" in metadata) return metadata;
  const [requestName, responseName] = methodTypes[path];
  return { route, requestType: messageType(requestName), responseType: messageType(responseName), metadata, timeoutMs };
}

/** The first value of a header. */
export function headerOf({ headers }: GatewayRequest, name: string): string | undefined {
  const value = headers[name];
  return typeof value === "string" || value === undefined ? value : value[0];
}
