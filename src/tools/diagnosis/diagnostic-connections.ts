/**
 * Connections whose requests do not count as load. A quorate member recognizes them by a header. Upstream etcd counts them
 * in `/metrics`, so they are counted here too, and the scraper subtracts them.
 */
import type { Method } from "../../client/methods.ts";
import type { CallOptions, Fields } from "../../client/tools/client.ts";
import { formatId } from "../../membership/member.ts";
import type { ResponseHeader } from "../../wire/gen/etcdserverpb/rpc.ts";
import { Connections, isDenied } from "./connections.ts";

export interface MethodCount {
  readonly requests: number;
  readonly errors: number;
}

export interface Traffic {
  /** By the method's short name. */
  readonly methods: ReadonlyMap<string, MethodCount>;
  /** As seen by the member. */
  readonly receivedBytes: number;
  readonly sentBytes: number;
}

interface EndpointTraffic {
  memberId: string | undefined;
  readonly methods: Map<string, { requests: number; errors: number }>;
  receivedBytes: number;
  sentBytes: number;
}

export class DiagnosticConnections extends Connections {
  readonly #endpoints = new Map<string, EndpointTraffic>();

  override async call<Request, Response>(
    endpoint: string,
    method: Method<Request, Response>,
    fields: Fields<Request>,
    options: CallOptions = {},
  ): Promise<Response> {
    const marked = { ...options, isDiagnostic: true };
    if (!method.path.startsWith("/etcdserverpb.")) return super.call(endpoint, method, fields, marked);
    const traffic = this.#trafficOf(endpoint);
    const name = method.path.slice(method.path.lastIndexOf("/") + 1);
    const count = traffic.methods.get(name) ?? { requests: 0, errors: 0 };
    traffic.methods.set(name, count);
    const requestBytes = method.request.encode(method.request.fromPartial(fields as never)).finish().length;
    const decode = (bytes: Uint8Array): Response => {
      traffic.sentBytes += bytes.length;
      return method.response.decode(bytes);
    };
    // Counted in advance: a concurrent scrape may see the request before its response arrives here.
    count.requests++;
    traffic.receivedBytes += requestBytes;
    try {
      const response = await super.call(endpoint, { ...method, response: { decode } }, fields, marked);
      const { header } = response as { readonly header?: ResponseHeader };
      if (header !== undefined) traffic.memberId = formatId(header.memberId);
      return response;
    } catch (error) {
      if (isDenied(error)) count.errors++;
      else {
        // The member may not have received it.
        count.requests--;
        traffic.receivedBytes -= requestBytes;
      }
      throw error;
    }
  }

  /** The totals of the requests to a member, for each of its endpoints. */
  trafficTo(memberId: string): Traffic[] {
    return [...this.#endpoints.values()].filter((traffic) => traffic.memberId === memberId);
  }

  /** The endpoints at which a member has responded. */
  endpointsOf(memberId: string): string[] {
    return [...this.#endpoints].flatMap(([endpoint, traffic]) => (traffic.memberId === memberId ? endpoint : []));
  }

  #trafficOf(endpoint: string): EndpointTraffic {
    const known = this.#endpoints.get(endpoint);
    const traffic = known ?? { memberId: undefined, methods: new Map(), receivedBytes: 0, sentBytes: 0 };
    this.#endpoints.set(endpoint, traffic);
    return traffic;
  }
}
