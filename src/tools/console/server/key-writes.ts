/** Edits, deletions and restores. Each is previewed as a diff, and applied only if the key's revision is unchanged. */
import { hex16 } from "../../../base/hex.ts";
import { methods } from "../../../client/methods.ts";
import { type Decryptor, encryptionOf } from "../../kubernetes/encryption-config.ts";
import { stringAt } from "../../kubernetes/json.ts";
import { type StoredValue, type ViewOptions, viewValue } from "../../kubernetes/view.ts";
import { Compare, Compare_CompareTarget, RequestOp, type TxnRequest } from "../../../wire/gen/etcdserverpb/rpc.ts";
import type { KeyValue } from "../../../wire/gen/mvccpb/kv.ts";
import type { Preview, WriteRequest } from "../api.ts";
import { ApiError, apiErrorOf } from "./api-error.ts";
import { nameOf, toBytes } from "./byte-string.ts";
import { bytesOfDraft, diffOf, existingVersion } from "./key-values.ts";
import { readLease } from "./leases.ts";
import type { Reader } from "./reader.ts";

interface Plan {
  readonly before: KeyValue | undefined;
  /** Undefined deletes the key. */
  readonly after: (StoredValue & { readonly lease: bigint }) | undefined;
  readonly notes: readonly string[];
}

export async function previewWrite(reader: Reader, request: WriteRequest, options: ViewOptions): Promise<Preview> {
  const plan = await planWrite(reader, request, options.decryptor);
  // The operator approves this diff, so it must not leave out a field that changes.
  const diff = diffOf(plan.before, plan.after, { ...options, showManagedFields: true });
  return { name: nameOf(request.key), diff, notes: plan.notes, isKubernetes: isKubernetes(request, plan) };
}

/** @returns the revision of the write. @throws {ApiError} `conflict` when the key has changed. */
export async function applyWrite(
  reader: Reader,
  request: WriteRequest,
  isConfirmed: boolean,
  decryptor: Decryptor | undefined,
): Promise<number> {
  const plan = await planWrite(reader, request, decryptor);
  if (isKubernetes(request, plan) && !isConfirmed) {
    throw new ApiError("invalid", "A write to Kubernetes' data needs a second confirmation.");
  }
  const { timeoutMs } = reader.options;
  const response = await reader.client.call(methods.txn, transaction(request, plan), { timeoutMs }).catch((error) => {
    const { kind, message } = apiErrorOf(error);
    if (kind !== "unreachable") throw error;
    throw new ApiError("outcome-unknown", `The write may or may not have been applied (${message}). Check the key.`);
  });
  if (!response.succeeded) throw conflict();
  return Number(response.header?.revision);
}

async function planWrite(reader: Reader, change: WriteRequest, decryptor: Decryptor | undefined): Promise<Plan> {
  const { key, modRevision } = change;
  const before = (await reader.range({ key: toBytes(key) })).kvs.at(0);
  if (reader.isStale) throw new ApiError("unreachable", "The cluster has no quorum. Nothing was written.");
  if (Number(before?.modRevision ?? 0) !== modRevision) {
    throw modRevision === 0 ? new ApiError("conflict", "The key already exists. Nothing was written.") : conflict();
  }
  if (change.type === "delete") {
    if (before === undefined) throw new ApiError("not-found", "The key does not exist.");
    return { before, after: undefined, notes: [] };
  }
  const source =
    change.type === "put"
      ? { value: bytesOfDraft(change), lease: 0n }
      : await existingVersion(reader, key, change.fromRevision);
  const { lease, notes } = await chooseLease(reader, before?.lease ?? source.lease);
  const after = { key: toBytes(key), value: source.value, modRevision: BigInt(modRevision), lease };
  if (change.type === "restore") {
    checkStoredForm(before, after, decryptor);
    if (viewValue(after, { decryptor }).format === "encrypted") {
      notes.push("This value cannot be decrypted here, so its API version is not checked. Pass --encryption-config.");
    }
  }
  if (before !== undefined && viewValue(before).format === "json" && viewValue(after).format !== "json") {
    notes.push("The current value is JSON, and the new value is not.");
  }
  return { before, after, notes };
}

/** One value under a retired encryption key or in a dropped version makes the API server fail every list of its resource. */
function checkStoredForm(
  current: StoredValue | undefined,
  earlier: StoredValue,
  decryptor: Decryptor | undefined,
): void {
  const sides = [current, earlier];
  const encryptions = new Set(sides.map((side) => JSON.stringify(side && encryptionOf(side.value))));
  const versions = new Set(sides.flatMap((side) => (side && storedVersionOf(side, decryptor)) ?? []));
  if (encryptions.size === 1 && versions.size <= (current === undefined ? 0 : 1)) return;
  throw new ApiError(
    "invalid",
    current === undefined
      ? "The API server may be unable to read this deleted object. Use quorate undelete, which checks that."
      : "This version has another encryption key or API version than the current one, so the API server may be unable to read it. Use quorate revert.",
  );
}

/** Undefined unless an API server has stored the value, which gives every object a UID. */
function storedVersionOf(stored: StoredValue, decryptor: Decryptor | undefined): string | undefined {
  const { object, apiVersion } = viewValue(stored, { decryptor });
  return stringAt(object, "metadata", "uid") === "" ? undefined : apiVersion;
}

async function chooseLease(reader: Reader, lease: bigint): Promise<{ lease: bigint; notes: string[] }> {
  if (lease === 0n) return { lease, notes: [] };
  const id = hex16(lease);
  return (await readLease(reader, lease)).secondsLeft < 0
    ? { lease: 0n, notes: [`Lease ${id} has expired. The key will have no lease and will not expire.`] }
    : { lease, notes: [`The key will be attached to lease ${id}, and deleted when that lease expires.`] };
}

/** The API server's `--etcd-prefix` is not always `/registry`, so the value counts too. */
function isKubernetes({ key }: WriteRequest, { before, after }: Plan): boolean {
  if (key.startsWith("/registry")) return true;
  return [before, after].some((side) => {
    const view = side && viewValue(side);
    return view?.kind !== undefined || view?.format === "encrypted";
  });
}

function transaction({ key: id, modRevision }: WriteRequest, { after }: Plan): Partial<TxnRequest> {
  const key = toBytes(id);
  const operation =
    after === undefined
      ? { requestDeleteRange: { key } }
      : { requestPut: { key, value: after.value, lease: after.lease } };
  return {
    compare: [Compare.create({ key, target: Compare_CompareTarget.MOD, modRevision: BigInt(modRevision) })],
    success: [RequestOp.create(operation)],
  };
}

function conflict(): ApiError {
  return new ApiError("conflict", "The key has changed since it was loaded. Nothing was written.");
}
