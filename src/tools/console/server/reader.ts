/** The requests of one API call. Ranges are linearizable while the cluster has a quorum, and serializable otherwise. */
import { isClientError } from "../../../client/client-error.ts";
import type { Client, Fields } from "../../../client/tools/client.ts";
import { methods } from "../../../client/methods.ts";
import { reasons } from "../../../wire/errors.ts";
import { RangeRequest, type RangeResponse } from "../../../wire/gen/etcdserverpb/rpc.ts";
import { apiErrorOf } from "./api-error.ts";
import type { Connection } from "./connection.ts";
import { chooseMember } from "./member-choice.ts";

/** Below the default of `--max-txn-ops`, because the member may hold each key's value in memory. */
const rangesPerRequestMax = 50;

export class Reader {
  readonly client: Client;
  readonly options: { readonly timeoutMs: number; readonly signal: AbortSignal };
  /** Whether no member has confirmed that its data is current. */
  readonly isStale: boolean;
  /** The revision of the first response. Later responses may include later changes. */
  revision = 0;

  private constructor(client: Client, timeoutMs: number, signal: AbortSignal, isStale: boolean) {
    this.client = client;
    this.options = { timeoutMs, signal };
    this.isStale = isStale;
  }

  /** @throws {ClientError} if no member responds. */
  static async open(connection: Connection, signal: AbortSignal): Promise<Reader> {
    const client = await connection.client();
    return new Reader(client, connection.timeoutMs, signal, !(await chooseMember(client, connection.timeoutMs)));
  }

  /** Calls `read` again if its member, or the quorum, fails meanwhile. */
  static async use<Result>(
    connection: Connection,
    signal: AbortSignal,
    read: (reader: Reader) => Promise<Result>,
  ): Promise<Result> {
    const first = await Reader.open(connection, signal);
    const member = first.client.channel.preferred;
    try {
      return await read(first);
    } catch (error) {
      if (signal.aborted || apiErrorOf(error).kind !== "unreachable") throw error;
      const second = await Reader.open(connection, signal);
      // A request that is merely slow would time out again.
      if (second.client.channel.preferred === member && second.isStale === first.isStale) throw error;
      return read(second);
    }
  }

  /** @throws {ClientError} */
  async range(request: Fields<RangeRequest>): Promise<RangeResponse> {
    const response = await this.client.call(methods.range, { ...request, serializable: this.isStale }, this.options);
    this.revision ||= Number(response.header?.revision);
    return response;
  }

  /** Many small ranges in few requests. @throws {ClientError} */
  async ranges(requests: readonly Partial<RangeRequest>[]): Promise<RangeResponse[]> {
    const results: RangeResponse[] = [];
    for (let size = rangesPerRequestMax; results.length < requests.length;) {
      const success = requests.slice(results.length, results.length + size).map((request) => ({
        requestRange: RangeRequest.fromPartial({ ...request, serializable: this.isStale }),
      }));
      try {
        const { responses } = await this.client.call(methods.txn, { success }, { ...this.options, isRepeatable: true });
        results.push(...responses.map(({ responseRange }) => responseRange!));
      } catch (error) {
        if (size === 1 || !isClientError(error, reasons.tooManyOps.message)) throw error;
        size >>= 1;
      }
    }
    return results;
  }
}
