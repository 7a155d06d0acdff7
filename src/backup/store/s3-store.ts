/**
 * An object store in an S3 bucket. This file is the entry point of its own bundle, which holds copies of the modules that
 * it imports from quorate.
 */
import { createHash } from "node:crypto";
import type { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { setImmediate } from "node:timers/promises";
import {
  AbortMultipartUploadCommand,
  type AbortMultipartUploadCommandInput,
  CompleteMultipartUploadCommand,
  type CompleteMultipartUploadCommandInput,
  type CompletedPart,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  DeleteObjectsCommand,
  GetObjectCommand,
  PutObjectCommand,
  type PutObjectCommandInput,
  type ServerSideEncryption,
  type StorageClass,
  UploadPartCommand,
} from "@aws-sdk/client-s3";
import type { ListOptions, ObjectBody, ObjectInfo, ObjectStore, Retry, StoreError } from "./object-store.ts";
import {
  abortOptions,
  connectTimeoutMs,
  type Request,
  S3Connection,
  type S3ConnectionOptions,
} from "./s3-connection.ts";
import { ClassifiedError, describeFailure } from "./s3-errors.ts";
import { compareKeys, currentPages, keysPerRequest, type ListRequest, type Page, pagesAsOf } from "./s3-listing.ts";

const partBytesMin = 8 << 20;
const partsMax = 10_000;
/** Hashed in one event loop iteration: about a millisecond. */
const hashedBytesMax = 256 << 10;
/** Amazon bills a smaller object in these storage classes as if it had this size. */
const minimumBilled = { bytes: 128 << 10, classes: ["STANDARD_IA", "ONEZONE_IA", "GLACIER_IR"] };
const rememberedVersionsMax = 30_000;

export function openS3Store(options: S3ConnectionOptions): ObjectStore {
  return new S3Store(options);
}

class S3Store implements ObjectStore {
  readonly url: string;
  readonly #options: S3ConnectionOptions;
  readonly #connection: S3Connection;
  /** With `asOfMs`, the versions of recently listed keys. Each saves a request when the object is read. */
  readonly #versions = new Map<string, string>();
  #hasBatchedDelete = true;

  constructor(options: S3ConnectionOptions) {
    this.url = options.url;
    this.#options = options;
    this.#connection = new S3Connection(options);
  }

  async put(key: string, body: ObjectBody, signal?: AbortSignal, retry: Retry = (request) => request()): Promise<void> {
    this.#checkWritable("write", key);
    if (body.size > partBytesMin) return this.#putInParts(key, body, signal, retry);
    const input = { ...this.#newObject(key, body), ...(await this.#payload(await body.read(0, body.size))) };
    await this.#connection.request("write", key, (client) =>
      client.send(new PutObjectCommand(input), abortOptions(signal)),
    );
  }

  get(key: string, signal?: AbortSignal): AsyncIterable<Uint8Array> {
    return this.getFrom(key, 0, signal);
  }

  async *getFrom(key: string, position: number, signal?: AbortSignal): AsyncIterable<Uint8Array> {
    const VersionId = this.#options.asOfMs === undefined ? undefined : await this.#versionOf(key, signal);
    const input = { ...this.#object(key), VersionId, Range: position === 0 ? undefined : `bytes=${position}-` };
    let hasResponse = false;
    try {
      const { Body, ContentRange } = await this.#connection.send((client) =>
        client.send(new GetObjectCommand(input), abortOptions(signal)),
      );
      hasResponse = true;
      // A server or proxy may ignore the range.
      let unwanted = ContentRange === undefined ? position : 0;
      for await (const chunk of Body as AsyncIterable<Uint8Array>) {
        if (unwanted < chunk.length) yield chunk.subarray(unwanted);
        unwanted = Math.max(0, unwanted - chunk.length);
      }
    } catch (error) {
      const { name, message } = error as Error;
      if (name === "NoSuchKey" || name === "NoSuchVersion") throw this.#options.missing(key);
      if (name === "InvalidRange" && position > 0) return;
      const cut = new ClassifiedError(`the download was cut short: ${message}`, { isTransient: true, hasResponse });
      throw this.#connection.failure("read", key, hasResponse ? cut : error);
    }
  }

  async *list(folder: string, { after = "", namePrefix, signal }: ListOptions = {}): AsyncIterable<ObjectInfo> {
    let last = after;
    const request = { prefix: folder + (namePrefix ?? ""), isShallow: namePrefix !== undefined, after, signal };
    for await (const { objects } of this.#pages(request)) {
      for (const { key, size } of objects) {
        if (key <= after) continue;
        if (compareKeys(key, last) < 0)
          throw this.#connection.failure("list", folder, new Error("the server does not return keys in order"));
        last = key;
        yield { key, size };
      }
    }
  }

  async children(folder: string, signal?: AbortSignal): Promise<string[]> {
    const keys = new Set<string>();
    for await (const { objects, folders } of this.#pages({ prefix: folder, isShallow: true, signal })) {
      for (const { key } of objects) keys.add(key);
      for (const key of folders) if (await this.#existed(key, signal)) keys.add(key);
    }
    return [...keys].map((key) => key.slice(folder.length)).sort();
  }

  /** Beginning a multipart upload needs the same permission. */
  async checkPut(key: string): Promise<void> {
    const creation = new CreateMultipartUploadCommand(this.#newObject(key, { size: 0 }));
    const { UploadId } = await this.#connection.request("write", key, (client) => client.send(creation));
    await this.#abort({ ...this.#object(key), UploadId });
  }

  async remove(key: string, signal?: AbortSignal): Promise<void> {
    this.#checkWritable("delete", key);
    try {
      await this.#connection.send((client) =>
        client.send(new DeleteObjectCommand(this.#object(key)), abortOptions(signal)),
      );
    } catch (error) {
      if ((error as Error).name !== "NoSuchKey") throw this.#connection.failure("delete", key, error);
    }
  }

  async removeAll(keys: readonly string[], signal?: AbortSignal): Promise<void> {
    const count = keysPerRequest(this.#connection);
    for (let start = 0; start < keys.length; start += count) {
      const batch = keys.slice(start, start + count);
      const isBatched = this.#hasBatchedDelete && batch.length > 1;
      const remaining = isBatched ? await this.#removeBatch(batch, signal) : batch;
      for (const key of remaining) await this.remove(key, signal);
      if (isBatched && remaining === batch) this.#hasBatchedDelete = false;
    }
  }

  close(): void {
    this.#connection.close();
  }

  #object(key: string): { Bucket: string; Key: string } {
    return { Bucket: this.#options.bucket, Key: this.#options.prefix + key };
  }

  #newObject(key: string, { size }: Pick<ObjectBody, "size">): Omit<PutObjectCommandInput, "Body"> {
    const { sse, sseKmsKeyId, storageClass = "" } = this.#options;
    const isTooSmall = size < minimumBilled.bytes && minimumBilled.classes.includes(storageClass);
    return {
      ...this.#object(key),
      ServerSideEncryption: (sse || undefined) as ServerSideEncryption | undefined,
      SSEKMSKeyId: sseKmsKeyId || undefined,
      StorageClass: storageClass === "" || isTooSmall ? undefined : (storageClass as StorageClass),
    };
  }

  #checkWritable(action: string, key: string): void {
    if (this.#options.asOfMs !== undefined)
      throw this.#connection.failure(action, key, new Error("--s3-as-of only reads"));
  }

  async #payload(bytes: Uint8Array): Promise<{ Body: Uint8Array; ContentMD5: string }> {
    const [md5, sha256] = [createHash("md5"), createHash("sha256")];
    for (let position = 0; position < bytes.length; position += hashedBytesMax) {
      if (position > 0) await setImmediate();
      const slice = bytes.subarray(position, position + hashedBytesMax);
      md5.update(slice);
      sha256.update(slice);
    }
    this.#connection.payloadHashes.set(bytes, sha256.digest("hex"));
    return { Body: bytes, ContentMD5: md5.digest("base64") };
  }

  async #putInParts(key: string, body: ObjectBody, signal: AbortSignal | undefined, retry: Retry): Promise<void> {
    const options = abortOptions(signal);
    const send = <Output>(request: Request<Output>): Promise<Output> =>
      retry(() => this.#connection.request("write", key, request));
    const UploadId = await send(async (client) => {
      const created = await client.send(new CreateMultipartUploadCommand(this.#newObject(key, body)), options);
      if (created.UploadId === undefined || created.UploadId === "") throw transient("the response has no UploadId");
      return created.UploadId;
    });
    const upload = { ...this.#object(key), UploadId };
    const partBytes = Math.max(partBytesMin, Math.ceil(body.size / partsMax));
    try {
      const Parts: CompletedPart[] = [];
      for (let position = 0; position < body.size; position += partBytes) {
        const PartNumber = Parts.length + 1;
        const payload = await this.#payload(await body.read(position, Math.min(partBytes, body.size - position)));
        const part = { ...upload, ...payload, PartNumber };
        const { ETag } = await send((client) => client.send(new UploadPartCommand(part), options));
        Parts.push({ ETag, PartNumber });
      }
      const whole = { ...upload, MultipartUpload: { Parts } };
      if (await retry(() => this.#complete(key, body, whole, signal))) return;
      // This error repeats the whole upload.
      const unreadable = transient("NoSuchUpload, and the object cannot be read to check whether it is complete");
      throw this.#connection.failure("write", key, unreadable);
    } catch (error) {
      await this.#abort(upload);
      throw error;
    }
  }

  /** Never rejects: an upload that remains is left to the bucket's lifecycle rule. */
  async #abort(upload: AbortMultipartUploadCommandInput): Promise<void> {
    const limited = abortOptions(AbortSignal.timeout(connectTimeoutMs));
    await this.#connection
      .send((client) => client.send(new AbortMultipartUploadCommand(upload), limited))
      .catch(() => undefined);
  }

  /**
   * The status 200 is sent before the parts are joined, so only a result that names the key shows success. After any other
   * outcome, the stored object decides. Ceph 16 sends an empty ETag, so none is required.
   *
   * @returns false if the server no longer knows the upload, and the object cannot be read.
   */
  async #complete(
    key: string,
    body: ObjectBody,
    input: CompleteMultipartUploadCommandInput,
    signal: AbortSignal | undefined,
  ): Promise<boolean> {
    let failure: Error = transient("the response to the completion does not name the key");
    let hasETag = false;
    try {
      const { Key, ETag = "" } = await this.#connection.send((client) =>
        client.send(withTrimmedResponse(new CompleteMultipartUploadCommand(input)), abortOptions(signal)),
      );
      if (Key === input.Key) return true;
      hasETag = ETag !== "";
    } catch (error) {
      failure = error as Error;
    }
    const isStored = await this.#holds(key, body, signal);
    // For credentials that cannot read, an ETag is the only other evidence.
    if (isStored ?? hasETag) return true;
    if (isStored === undefined && failure.name === "NoSuchUpload") return false;
    throw this.#connection.failure("write", key, failure);
  }

  /** Whether the stored object equals `body` from `start` on. Undefined if the store does not permit the read. */
  async #holds(key: string, body: ObjectBody, signal?: AbortSignal, start = 0): Promise<boolean | undefined> {
    let position = start;
    try {
      for await (const chunk of this.getFrom(key, start, signal)) {
        if (position + chunk.length > body.size) return false;
        if (Buffer.compare(chunk, await body.read(position, chunk.length)) !== 0) return false;
        position += chunk.length;
      }
    } catch (error) {
      const { name, isTransient } = error as Error & Partial<Pick<StoreError, "isTransient">>;
      if (name === "MissingObjectError") return false;
      if (isTransient === false) return undefined;
      if (isTransient === true && position > start) return this.#holds(key, body, signal, position);
      throw error;
    }
    return position === body.size;
  }

  /** @returns the keys whose deletion the server did not confirm, or `keys` itself if it lacks DeleteObjects. */
  async #removeBatch(keys: readonly string[], signal: AbortSignal | undefined): Promise<readonly string[]> {
    this.#checkWritable("delete", keys[0]);
    const { bucket: Bucket, prefix } = this.#options;
    const input = { Bucket, Delete: { Objects: keys.map((key) => ({ Key: prefix + key })) } };
    const output = await this.#connection
      .send((client) => client.send(withContentMd5(new DeleteObjectsCommand(input)), abortOptions(signal)))
      .catch((error: unknown) => {
        const { isTransient, hasResponse } = describeFailure(error);
        if (isTransient || !hasResponse) throw this.#connection.failure("delete", keys[0], error);
      });
    if (output === undefined || (output.Deleted ?? output.Errors) === undefined) return keys;
    const { Deleted = [], Errors = [] } = output;
    const failed = Errors.find(({ Code }) => Code !== "NoSuchKey");
    if (failed !== undefined) {
      const error = Object.assign(new Error(`${failed.Code}: ${failed.Message}`), { name: failed.Code });
      throw this.#connection.failure("delete", (failed.Key ?? "").slice(prefix.length), error);
    }
    const confirmed = new Set([...Deleted, ...Errors].map(({ Key }) => Key));
    return keys.filter((key) => !confirmed.has(prefix + key));
  }

  async *#pages(request: ListRequest): AsyncIterable<Page> {
    const { asOfMs } = this.#options;
    if (asOfMs === undefined) return yield* currentPages(this.#connection, request);
    for await (const page of pagesAsOf(this.#connection, request, asOfMs)) {
      if (this.#versions.size > rememberedVersionsMax) this.#versions.clear();
      for (const { key, versionId = "null" } of page.objects) this.#versions.set(key, versionId);
      yield page;
    }
  }

  /** Whether a listed folder held an object at `asOfMs`. */
  async #existed(folder: string, signal: AbortSignal | undefined): Promise<boolean> {
    if (this.#options.asOfMs === undefined) return true;
    for await (const { objects } of this.#pages({ prefix: folder, signal })) if (objects.length > 0) return true;
    return false;
  }

  async #versionOf(key: string, signal: AbortSignal | undefined): Promise<string> {
    const known = this.#versions.get(key);
    if (known !== undefined) return known;
    for await (const { objects } of this.#pages({ prefix: key, signal })) {
      const found = objects.find((object) => object.key === key);
      if (found !== undefined) return found.versionId ?? "null";
    }
    throw this.#options.missing(key);
  }
}

function transient(reason: string): ClassifiedError {
  return new ClassifiedError(reason, { isTransient: true, hasResponse: true });
}

/**
 * The SDK recognizes an error with status 200 only if `</Error>` ends the body. Followed by anything, it would be parsed
 * as a result, and an error may have a Key and an ETag too.
 */
function withTrimmedResponse(command: CompleteMultipartUploadCommand): CompleteMultipartUploadCommand {
  command.middlewareStack.add(
    (next) => async (args) => {
      const result = await next(args);
      const response = result.response as { body: Readable | Uint8Array };
      const body = (await text(response.body as Readable)).trim();
      const start = body.search(/<Error[\s>]/);
      const end = body.lastIndexOf("</Error>");
      response.body = Buffer.from(start < 0 ? body : end < start ? "" : `${body.slice(start, end)}</Error>`);
      return result;
    },
    { step: "deserialize", priority: "low" },
  );
  return command;
}

/** DeleteObjects needs a checksum. The SDK sends CRC32, which older servers reject; all accept Content-MD5. */
function withContentMd5(command: DeleteObjectsCommand): DeleteObjectsCommand {
  command.middlewareStack.add(
    (next) => (args) => {
      const { body, headers } = args.request as { body: string; headers: Record<string, string> };
      delete headers["x-amz-checksum-crc32"];
      delete headers["x-amz-sdk-checksum-algorithm"];
      headers["content-md5"] = createHash("md5").update(body).digest("base64");
      return next(args);
    },
    { step: "build", priority: "low" },
  );
  return command;
}
