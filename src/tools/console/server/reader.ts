/** Range requests of one API call: linearizable while the cluster has a quorum, and serializable otherwise. */
import { emptyBytes } from "../../../base/bytes.ts";
import type { Client, Fields } from "../../../client/tools/client.ts";
import { methods } from "../../../client/methods.ts";
import type { RangeRequest, RangeResponse } from "../../../wire/gen/etcdserverpb/rpc.ts";
import { apiErrorOf } from "./api-error.ts";
import type { Connection } from "./connection.ts";

/** Longer than an election with the default timeouts. */
const quorumTimeoutMs = 2_500;

export class Reader {
  readonly client: Client;
  readonly options: { readonly timeoutMs: number; readonly signal: AbortSignal };
  /** Whether a member responded without confirming that its data is current. */
  isStale = false;
  /** The revision of the first response. Later responses may include later changes. */
  revision = 0;

  private constructor(client: Client, timeoutMs: number, signal: AbortSignal) {
    this.client = client;
    this.options = { timeoutMs, signal };
  }

  static async open(connection: Connection, signal: AbortSignal): Promise<Reader> {
    return new Reader(await connection.client(), connection.timeoutMs, signal);
  }

  /** @throws {ClientError} */
  async range(request: Fields<RangeRequest>): Promise<RangeResponse> {
    // Only a single key tests the quorum. A large range may be slow with a quorum too, and would then be sent twice.
    if (this.revision === 0 && request.rangeEnd?.length)
      await this.range({ ...request, rangeEnd: emptyBytes, countOnly: true });
    const response = await (this.revision === 0 ? this.#first(request) : this.#send(request));
    this.revision ||= Number(response.header?.revision);
    return response;
  }

  async #first(request: Fields<RangeRequest>): Promise<RangeResponse> {
    try {
      const timeoutMs = Math.min(this.options.timeoutMs, quorumTimeoutMs);
      return await this.client.call(methods.range, request, { ...this.options, timeoutMs });
    } catch (error) {
      if (apiErrorOf(error).kind !== "unreachable") throw error;
      this.isStale = true;
      return this.#send(request);
    }
  }

  #send(request: Fields<RangeRequest>): Promise<RangeResponse> {
    return this.client.call(methods.range, { ...request, serializable: this.isStale }, this.options);
  }
}
