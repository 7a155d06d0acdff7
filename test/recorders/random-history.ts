/** Records the responses of a random history again. */
import { isDeepStrictEqual } from "node:util";
import { GrpcClient } from "../../src/grpc/client.ts";
import { GrpcError } from "../../src/grpc/status.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { decodeResponse, encodeRequest } from "../grpc-transcripts/messages.ts";
import { StreamInbox } from "../grpc-transcripts/stream-inbox.ts";
import type { Json } from "../grpc-transcripts/transcript.ts";
import { withNewMember } from "./new-member.ts";
import { packLines, readLines, type Recorder } from "./recorder.ts";

interface Call {
  /** `Service/Method`, or `watch`. */
  readonly m: string;
  readonly req: Json;
}

interface Step extends Call {
  readonly i: number;
  /** The writes that run while the watch is open. The last write produces an event. */
  readonly then?: readonly Call[];
  readonly res: object;
}

/** The response fields that the recorder reads or normalizes. */
interface Response {
  readonly header?: { readonly revision?: string };
  readonly error?: { readonly code: number; readonly message: string };
  TTL?: string;
  readonly keys?: string[];
  readonly leases?: { readonly ID: string }[];
  readonly created?: boolean;
  readonly canceled?: boolean;
  readonly compact_revision?: string;
  readonly events?: readonly { readonly kv: { readonly mod_revision: string } }[];
}

const watchMethod = "/etcdserverpb.Watch/Watch";

export const recordHistory: Recorder = (path, upstream) =>
  withNewMember(upstream, ["--unsafe-no-fsync"], async ({ port }) => {
    const { network, clock } = createNodePlatform({ log: createStderrLogger("fatal") });
    const connection = await network.connect({ host: "127.0.0.1", port });
    const client = new GrpcClient(connection, { clock, authority: `127.0.0.1:${port}` });
    const { header, steps } = readLines(path) as { header: object; steps: Step[] };
    const played: Step[] = [];
    try {
      for (const step of steps) {
        played.push({ ...step, res: step.m === "watch" ? await watch(client, step) : await call(client, step) });
      }
    } finally {
      client.close();
    }
    const differences = played
      .map(({ i, res }, at) => ({ step: i, actual: res, recorded: steps[at].res }))
      .filter(({ actual, recorded }) => !isDeepStrictEqual(actual, recorded));
    return { contents: packLines(header, upstream, played), differences };
  });

async function call(client: GrpcClient, { m, req }: Call): Promise<Response> {
  const method = `/etcdserverpb.${m}`;
  try {
    const response = decode(method, await client.unary(method, encodeRequest(method, req, new Map())));
    if (m === "Lease/LeaseTimeToLive" && response.TTL !== "-1") response.TTL = "<TTL>";
    response.keys?.sort();
    response.leases?.sort((a, b) => Number(BigInt(a.ID) - BigInt(b.ID)));
    return response;
  } catch (error) {
    if (!(error instanceof GrpcError)) throw error;
    return { error: { code: error.code, message: error.message } };
  }
}

/** Collects events up to the revision of the last write, or until the server cancels the watch. */
async function watch(client: GrpcClient, { req, then: writes = [] }: Step): Promise<object> {
  const inbox = new StreamInbox(client.stream(watchMethod, {}), watchMethod);
  const next = async (): Promise<Response> => decode(watchMethod, (await inbox.take(1))[0]);
  await inbox.stream.send(encodeRequest(watchMethod, { create_request: req }, new Map()));
  const { header, created = false, canceled = false } = await next();
  const responses: Response[] = [];
  for (const write of writes) responses.push(await call(client, write));
  const lastRevision = responses.at(-1)?.header?.revision;
  const events: NonNullable<Response["events"]>[number][] = [];
  let last: Response = { canceled };
  while (last.canceled !== true && events.at(-1)?.kv.mod_revision !== lastRevision) {
    last = await next();
    events.push(...(last.events ?? []));
  }
  inbox.stream.cancel();
  const end =
    last.canceled === true ? { canceled: true, compact_revision: last.compact_revision } : { canceled: false };
  // oxlint-disable-next-line unicorn/no-thenable -- the file format names the field; it is not a function
  return { created: { header, created, canceled }, then: responses, events, end };
}

/** Keeps only the revision of every header. */
function decode(method: string, bytes: Uint8Array): Response {
  const text = JSON.stringify(decodeResponse(method, bytes), (name, value: unknown) =>
    name === "header" ? { revision: (value as Response["header"])?.revision } : value,
  );
  return JSON.parse(text) as Response;
}
