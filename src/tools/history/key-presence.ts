/**
 * Finds the last revision at which an absent key existed, without a watch.
 *
 * For a watch from a past revision, upstream etcd decodes the later history of all keys and applies no write meanwhile. A
 * count-only Range of one key is one lookup in its index. A key may exist for a single revision, so each revision is looked up.
 */
import { ClientError, isClientError } from "../../client/client-error.ts";
import { type Method, methods } from "../../client/methods.ts";
import type { CallOptions, Client } from "../../client/tools/client.ts";
import { Code, reasons } from "../../wire/errors.ts";
import { RangeRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { DescribeRequest, DescribeResponse } from "../../wire/gen/quoratepb/host.ts";

/** The default of `--max-txn-ops`. */
const lookupsPerRequestMax = 128;
const keyBytesPerRequestMax = 64 << 10;
const concurrentRequests = 4;

const describeHost: Method<DescribeRequest, DescribeResponse> = {
  path: "/quoratepb.Host/Describe",
  request: DescribeRequest,
  response: DescribeResponse,
  repeatable: false,
};

/** Whether every connected endpoint is a quorate member, which serves a watch from a past revision without blocking writes. */
export async function replaysWithoutBlocking(client: Client, options: CallOptions): Promise<boolean> {
  // The client sends consecutive calls to its connected endpoints in turn. One that is still connecting may get only the watch.
  if (client.channel.links.some(({ isReady, failure }) => !isReady && failure === undefined)) return false;
  const calls = client.endpoints.map(() =>
    client.call(describeHost, {}, { ...options, mayBeMissing: true }).then(
      () => true,
      (error: unknown) => error instanceof ClientError && error.code === Code.PermissionDenied,
    ),
  );
  return (await Promise.all(calls)).every(Boolean);
}

interface Revisions {
  readonly first: bigint;
  readonly last: bigint;
}

/** The last revision from `first` to `last`, inclusive, at which the key existed. @throws {ClientError} */
export async function lastPresence(
  client: Client,
  key: Uint8Array,
  revisions: Revisions,
  options: CallOptions,
): Promise<bigint | undefined> {
  for await (const counts of countKeys(client, { key }, revisions, options)) {
    const found = counts.find(({ count }) => count > 0n);
    if (found !== undefined) return found.revision;
  }
  return undefined;
}

/** The number of keys in a range at each revision from `last` down to `first`, in batches. @throws {ClientError} */
export async function* countKeys(
  client: Client,
  range: { readonly key: Uint8Array; readonly rangeEnd?: Uint8Array },
  { first, last }: Revisions,
  options: CallOptions,
): AsyncIterable<{ revision: bigint; count: bigint }[]> {
  const lookup = RangeRequest.fromPartial({ ...range, countOnly: true });
  const search = async (revisions: readonly bigint[]): Promise<{ revision: bigint; count: bigint }[]> => {
    const requests = revisions.map((revision) => ({ ...lookup, revision }));
    if (requests.length === 1)
      return [{ revision: revisions[0], count: (await client.call(methods.range, requests[0], options)).count }];
    const success = requests.map((requestRange) => ({ requestRange }));
    const { responses } = await client.call(methods.txn, { success }, { ...options, isRepeatable: true });
    return revisions.map((revision, at) => ({ revision, count: responses[at].responseRange?.count ?? 0n }));
  };
  let size = Math.min(
    lookupsPerRequestMax,
    Math.ceil(keyBytesPerRequestMax / (lookup.key.length + lookup.rangeEnd.length)),
  );
  for (let next = last, width = 1; next >= first;) {
    const batches: bigint[][] = [];
    let revision = next;
    while (batches.length < width && revision >= first)
      batches.push(Array.from({ length: Math.min(size, Number(revision - first) + 1) }, () => revision--));
    try {
      yield (await Promise.all(batches.map(search))).flat();
      [next, width] = [revision, concurrentRequests];
    } catch (error) {
      if (size === 1 || !isClientError(error, reasons.tooManyOps.message)) throw error;
      size >>= 1;
    }
  }
}
