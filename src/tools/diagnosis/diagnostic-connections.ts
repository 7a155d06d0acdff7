/**
 * Connections whose requests do not count as load. A quorate member recognizes them by a header. Upstream etcd counts them
 * in `/metrics`, so they are counted here too, and the scraper subtracts them.
 */
import type { Method } from "../../client/methods.ts";
import type { CallOptions, Fields } from "../../client/tools/client.ts";
import { formatId } from "../../membership/member.ts";
import type { ResponseHeader } from "../../wire/gen/etcdserverpb/rpc.ts";
import { type ClusterAccess, Connections } from "./connections.ts";
import { OwnRequests, type Traffic } from "./own-requests.ts";

export class DiagnosticConnections extends Connections {
  readonly #own: OwnRequests;
  /** By endpoint. */
  readonly #memberIds = new Map<string, string>();

  constructor(access: ClusterAccess) {
    const own = new OwnRequests("", access.clock);
    super(access, own.createClient);
    this.#own = own;
  }

  override async call<Request, Response>(
    endpoint: string,
    method: Method<Request, Response>,
    fields: Fields<Request>,
    options: CallOptions = {},
  ): Promise<Response> {
    const response = await super.call(endpoint, method, fields, { ...options, isDiagnostic: true });
    const { header } = response as { readonly header?: ResponseHeader };
    if (header !== undefined && method.path.startsWith("/etcdserverpb."))
      this.#memberIds.set(endpoint, formatId(header.memberId));
    return response;
  }

  /** The totals of the requests to a member, for each of its endpoints. */
  trafficTo(memberId: string): Traffic[] {
    return this.endpointsOf(memberId).map((endpoint) => this.#own.trafficTo(endpoint));
  }

  /** The endpoints at which a member has responded. */
  endpointsOf(memberId: string): string[] {
    return [...this.#memberIds].flatMap(([endpoint, id]) => (id === memberId ? endpoint : []));
  }
}
