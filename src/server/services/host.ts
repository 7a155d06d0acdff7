/** `quoratepb.Host`: how the member runs, and its certificates. It needs neither a leader nor a quorum. */
import { DescribeRequest, DescribeResponse } from "../../wire/gen/quoratepb/host.ts";
import type { HostSource } from "../contract/host.ts";
import type { ServiceContext } from "./service-context.ts";
import type { MethodRegistry } from "./token-gate.ts";

export function registerHostService(server: MethodRegistry, context: ServiceContext, host: HostSource): void {
  server.unary(
    "/quoratepb.Host/Describe",
    context.unary(DescribeRequest, DescribeResponse, async (_request, reply) => reply(await host.describe())),
  );
}
