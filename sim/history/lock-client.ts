/** Calls the Lock and Election services of one member, over gRPC or through the JSON gateway. */
import { Url } from "../../src/base/url.ts";
import type { Method } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { HttpDialer } from "../../src/http1/client.ts";
import { fetchWhole } from "../../src/http1/fetch.ts";
import type { Platform } from "../../src/platform/platform.ts";
import * as election from "../../src/wire/gen/v3electionpb/v3election.ts";
import * as lock from "../../src/wire/gen/v3lockpb/v3lock.ts";
import { queueKeyOf } from "./lock-history.ts";
import { toBytes } from "./messages.ts";

export interface LockCallOptions {
  readonly protocol: "grpc" | "json";
  /** When the client gives up. */
  readonly afterMs: number;
  /** `deadline`: the member knows the time in advance. `cancel`: the client resets the stream or closes the connection. */
  readonly endsBy: "deadline" | "cancel";
}

/** A client's place in a lock or an election. */
export interface Claim {
  readonly kind: "lock" | "election";
  readonly name: string;
  readonly lease: bigint;
}

const responseBytesMax = 1 << 16;
/** The member's response to an expired deadline has this long to arrive. */
const deadlineSlackMs = 200;

const routes = {
  lock: route("/v3lockpb.Lock/Lock", "/v3/lock/lock", lock.LockRequest, lock.LockResponse),
  unlock: route("/v3lockpb.Lock/Unlock", "/v3/lock/unlock", lock.UnlockRequest, lock.UnlockResponse),
  campaign: electionRoute("Campaign", election.CampaignRequest, election.CampaignResponse),
  proclaim: electionRoute("Proclaim", election.ProclaimRequest, election.ProclaimResponse),
  resign: electionRoute("Resign", election.ResignRequest, election.ResignResponse),
};

type Route<Request, Response> = Method<Request, Response> & { readonly jsonPath: string };

/** The fields of a response that are used here, from either protocol. JSON has 64-bit integers as strings. */
interface Revisions {
  readonly header?: { readonly revision: bigint | string } | undefined;
  readonly leader?: { readonly rev: bigint | string } | undefined;
}

export class LockClient {
  readonly #client: Client;
  readonly #platform: Platform;

  constructor({ client, platform }: { readonly client: Client; readonly platform: Platform }) {
    this.#client = client;
    this.#platform = platform;
  }

  /**
   * @param value - proclaimed in an election.
   * @returns the revision at which the lock was held, or the leader key was created; undefined after any error.
   */
  async acquire({ kind, name, lease }: Claim, value: string, options: LockCallOptions): Promise<number | undefined> {
    const fields = { name: toBytes(name), lease };
    const revision =
      kind === "lock"
        ? (await this.#call(routes.lock, fields, options))?.header?.revision
        : (await this.#call(routes.campaign, { ...fields, value: toBytes(value) }, options))?.leader?.rev;
    return revision === undefined ? undefined : Number(revision);
  }

  /** @param revision - from {@link acquire}. @returns false after any error. */
  async release(claim: Claim, revision: number, options: LockCallOptions): Promise<boolean> {
    const leader = leaderKeyOf(claim, revision);
    const response =
      claim.kind === "lock"
        ? await this.#call(routes.unlock, { key: leader.key }, options)
        : await this.#call(routes.resign, { leader }, options);
    return response !== undefined;
  }

  async proclaim(claim: Claim, revision: number, value: string, options: LockCallOptions): Promise<void> {
    await this.#call(routes.proclaim, { leader: leaderKeyOf(claim, revision), value: toBytes(value) }, options);
  }

  #call<Request extends object, Response extends Revisions>(
    method: Route<Request, Response>,
    request: Request,
    options: LockCallOptions,
  ): Promise<Revisions | undefined> {
    const response: Promise<Revisions | undefined> =
      options.protocol === "grpc"
        ? this.#grpc(method, request, options)
        : this.#json(method.jsonPath, request, options);
    return response.catch(() => undefined);
  }

  #grpc<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    { afterMs, endsBy }: LockCallOptions,
  ): Promise<Response> {
    if (endsBy === "deadline") return this.#client.call(method, request, { timeoutMs: afterMs });
    const controller = new AbortController();
    return new Promise((resolve, reject) => {
      // The signal does not end the wait for a connection.
      const timer = this.#platform.clock.setTimer(() => {
        controller.abort();
        reject(new Error("cancelled"));
      }, afterMs);
      void this.#client
        .call(method, request, { signal: controller.signal })
        .then(resolve, reject)
        .finally(() => timer.cancel());
    });
  }

  async #json(path: string, request: object, { afterMs, endsBy }: LockCallOptions): Promise<Revisions | undefined> {
    const hasDeadline = endsBy === "deadline";
    const { head, body } = await fetchWhole(
      new HttpDialer({ platform: this.#platform, dialTimeoutMs: afterMs }),
      {
        method: "POST",
        base: Url.parse(this.#client.endpoints[0]),
        path,
        fields: hasDeadline ? [["Grpc-Timeout", `${Math.ceil(afterMs)}m`]] : [],
        body: Buffer.from(JSON.stringify(request, toJsonValue)),
      },
      { timeoutMs: afterMs + (hasDeadline ? deadlineSlackMs : 0), bodyBytesMax: responseBytesMax },
    );
    return head.status === 200 ? (JSON.parse(Buffer.from(body).toString()) as Revisions) : undefined;
  }
}

function leaderKeyOf({ name, lease }: Claim, revision: number): election.LeaderKey {
  return { name: toBytes(name), key: toBytes(queueKeyOf(name, lease)), rev: BigInt(revision), lease };
}

function toJsonValue(_name: string, value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString("base64");
  return typeof value === "bigint" ? String(value) : value;
}

function route<Request, Response>(
  path: string,
  jsonPath: string,
  request: Method<Request, Response>["request"],
  response: Method<Request, Response>["response"],
): Route<Request, Response> {
  return { path, jsonPath, request, response, repeatable: false };
}

function electionRoute<Request, Response>(
  name: string,
  request: Method<Request, Response>["request"],
  response: Method<Request, Response>["response"],
): Route<Request, Response> {
  return route(`/v3electionpb.Election/${name}`, `/v3/election/${name.toLowerCase()}`, request, response);
}
