/**
 * The span attributes of a gRPC call, named as in OpenTelemetry's otelgrpc. etcd 3.6 uses version 0.59; 3.7 uses 0.68,
 * which follows newer conventions.
 */
import type { HandledCall } from "../../grpc/calls.ts";
import type { Address } from "../../platform/address.ts";
import { Code, codeName } from "../../wire/errors.ts";
import type { Attributes } from "./span-encoder.ts";

export function callAttributes({ method, remote }: HandledCall, code: number): Attributes {
  return {
    "rpc.system": "grpc",
    "rpc.service": method.service,
    "rpc.method": method.method,
    ...("path" in remote ? {} : { "net.sock.peer.addr": remote.host, "net.sock.peer.port": remote.port }),
    "rpc.grpc.status_code": code,
  };
}

/** The attributes as etcd 3.7 names them. */
export function newCallAttributes({ method, local }: HandledCall, code: number): Attributes {
  return {
    "rpc.system.name": "grpc",
    "rpc.method": method.path.slice(1),
    ...(local === undefined ? {} : addressAttributes(local)),
    "rpc.response.status_code": protocolName(code),
  };
}

function addressAttributes(address: Address): Attributes {
  if ("path" in address) return { "server.address": address.path };
  return { "server.address": address.host, "server.port": address.port };
}

/** `INVALID_ARGUMENT`: a status code as gRPC's protocol names it. */
function protocolName(code: number): string {
  if (code === Code.Canceled) return "CANCELLED";
  return codeName(code)
    .replaceAll(/(?<=[a-z])(?=[A-Z])/g, "_")
    .toUpperCase();
}
