/** An object store in an S3 bucket. This file is the entry point of its own bundle, so it imports only types from quorate. */
import { createHash } from "node:crypto";
import { setImmediate } from "node:timers/promises";
import {
  AbortMultipartUploadCommand,
  CompleteMultipartUploadCommand,
  type CompletedPart,
  CreateMultipartUploadCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  type ListObjectsV2CommandInput,
  type ListObjectsV2CommandOutput,
  PutObjectCommand,
  S3Client,
  type S3ClientConfig,
  UploadPartCommand,
} from "@aws-sdk/client-s3";
import type { S3Location } from "./location.ts";
import type { ListOptions, ObjectBody, ObjectInfo, ObjectStore, Retry } from "./object-store.ts";
import { describeFailure, InvalidResponseError } from "./s3-errors.ts";

export interface S3StoreOptions extends S3Location {
  readonly url: string;
  /** PEM certificates that replace the system's roots. */
  readonly ca: string | undefined;
  /** A command retries by itself and lists large pages. */
  readonly isCommand: boolean;
  readonly missing: (key: string) => Error;
  readonly failure: (message: string, isTransient: boolean, hasResponse: boolean) => Error;
}

const partBytesMin = 8 << 20;
const partsMax = 10_000;
/** Hashed in one event loop iteration: about a millisecond. */
const hashedBytesMax = 256 << 10;
/** A page is parsed in one event loop iteration. */
const pageKeysMax = { member: 250, command: 1_000 };
const connectTimeoutMs = 5_000;
const idleTimeoutMs = 20_000;
const silent = { trace() {}, debug() {}, info() {}, warn() {}, error() {} };

export async function openS3Store(options: S3StoreOptions): Promise<ObjectStore> {
  const { endpoint, region, addressing, ca } = options;
  const hasEndpoint = Boolean(endpoint || process.env["AWS_ENDPOINT_URL_S3"] || process.env["AWS_ENDPOINT_URL"]);
  const config: S3ClientConfig = {
    ...(endpoint === "" ? {} : { endpoint }),
    forcePathStyle: addressing === "auto" ? hasEndpoint : addressing === "path",
    followRegionRedirects: true,
    ...(options.isCommand ? { maxAttempts: 1 } : {}),
    // Several S3 servers mishandle the SDK's default checksums. Content-MD5 works with all of them.
    requestChecksumCalculation: "WHEN_REQUIRED",
    responseChecksumValidation: "WHEN_REQUIRED",
    expectContinueHeader: false,
    logger: silent,
    requestHandler: {
      connectionTimeout: connectTimeoutMs,
      socketTimeout: idleTimeoutMs,
      logger: silent,
      ...(ca === undefined ? {} : { httpsAgent: { ca, keepAlive: true } }),
    },
  };
  return new S3Store(new S3Client({ ...config, region: region || (await defaultRegion(config)) }), options);
}

/** The region of the variables or the profile. Servers other than Amazon's usually accept us-east-1. */
async function defaultRegion(config: S3ClientConfig): Promise<string> {
  const client = new S3Client(config);
  try {
    return await client.config.region();
  } catch {
    return "us-east-1";
  } finally {
    client.destroy();
  }
}

class S3Store implements ObjectStore {
  readonly url: string;
  readonly #client: S3Client;
  readonly #options: S3StoreOptions;
  /** SHA-256 of request bodies, computed in slices. The SDK would hash each body in one blocking call to sign it. */
  readonly #payloadHashes = new WeakMap<object, string>();

  constructor(client: S3Client, options: S3StoreOptions) {
    this.url = options.url;
    this.#client = client;
    this.#options = options;
    client.middlewareStack.add(
      (next) => (args) => {
        const { body, headers } = args.request as { body?: object; headers: Record<string, string> };
        const hash = body && this.#payloadHashes.get(body);
        if (hash !== undefined) headers["x-amz-content-sha256"] = hash;
        return next(args);
      },
      { step: "build" },
    );
  }

  async put(key: string, body: ObjectBody, signal?: AbortSignal, retry: Retry = (request) => request()): Promise<void> {
    if (body.size > partBytesMin) return this.#putInParts(key, body, signal, retry);
    const input = { ...this.#object(key), ...(await this.#payload(await body.read(0, body.size))) };
    await this.#request("write", key, (client) => client.send(new PutObjectCommand(input), abortOptions(signal)));
  }

  get(key: string, signal?: AbortSignal): AsyncIterable<Uint8Array> {
    return this.getFrom(key, 0, signal);
  }

  async *getFrom(key: string, position: number, signal?: AbortSignal): AsyncIterable<Uint8Array> {
    const input = { ...this.#object(key), ...(position === 0 ? {} : { Range: `bytes=${position}-` }) };
    let hasResponse = false;
    try {
      const { Body, ContentRange } = await this.#client.send(new GetObjectCommand(input), abortOptions(signal));
      hasResponse = true;
      // A server or proxy may ignore the range.
      let unwanted = ContentRange === undefined ? position : 0;
      for await (const chunk of Body as AsyncIterable<Uint8Array>) {
        if (unwanted < chunk.length) yield chunk.subarray(unwanted);
        unwanted = Math.max(0, unwanted - chunk.length);
      }
    } catch (error) {
      const { name } = error as Error;
      if (name === "NoSuchKey") throw this.#options.missing(key);
      if (name === "InvalidRange" && position > 0) return;
      const cause = hasResponse
        ? new InvalidResponseError(`the download broke off: ${(error as Error).message}`)
        : error;
      throw await this.#failure("read", key, cause);
    }
  }

  async *list(folder: string, { after = "", signal }: ListOptions = {}): AsyncIterable<ObjectInfo> {
    const { prefix } = this.#options;
    let last = after;
    for await (const { Contents = [] } of this.#pages(
      folder,
      after === "" ? {} : { StartAfter: prefix + after },
      signal,
    )) {
      const objects = Contents.map(({ Key = "", Size = 0 }) => ({ key: Key.slice(prefix.length), size: Size }));
      for (const object of objects.sort((a, b) => Buffer.compare(Buffer.from(a.key), Buffer.from(b.key)))) {
        if (object.key <= after) continue;
        if (Buffer.compare(Buffer.from(object.key), Buffer.from(last)) < 0)
          throw await this.#failure("list", folder, new Error("the server does not return keys in order"));
        last = object.key;
        yield object;
      }
    }
  }

  async children(folder: string, signal?: AbortSignal): Promise<string[]> {
    const start = (this.#options.prefix + folder).length;
    const names = new Set<string>();
    for await (const { Contents = [], CommonPrefixes = [] } of this.#pages(folder, { Delimiter: "/" }, signal)) {
      for (const { Key = "" } of Contents) names.add(Key.slice(start));
      for (const { Prefix = "" } of CommonPrefixes) names.add(Prefix.slice(start));
    }
    return [...names].sort();
  }

  async remove(key: string, signal?: AbortSignal): Promise<void> {
    try {
      await this.#client.send(new DeleteObjectCommand(this.#object(key)), abortOptions(signal));
    } catch (error) {
      if ((error as Error).name !== "NoSuchKey") throw await this.#failure("delete", key, error);
    }
  }

  async removeAll(keys: readonly string[], signal?: AbortSignal): Promise<void> {
    for (const key of keys) await this.remove(key, signal);
  }

  close(): void {
    this.#client.destroy();
  }

  #object(key: string): { Bucket: string; Key: string } {
    return { Bucket: this.#options.bucket, Key: this.#options.prefix + key };
  }

  async #payload(bytes: Uint8Array): Promise<{ Body: Uint8Array; ContentMD5: string }> {
    const [md5, sha256] = [createHash("md5"), createHash("sha256")];
    for (let position = 0; position < bytes.length; position += hashedBytesMax) {
      if (position > 0) await setImmediate();
      const slice = bytes.subarray(position, position + hashedBytesMax);
      md5.update(slice);
      sha256.update(slice);
    }
    this.#payloadHashes.set(bytes, sha256.digest("hex"));
    return { Body: bytes, ContentMD5: md5.digest("base64") };
  }

  async #putInParts(key: string, body: ObjectBody, signal: AbortSignal | undefined, retry: Retry): Promise<void> {
    const options = abortOptions(signal);
    const send = <Output>(request: (client: S3Client) => Promise<Output>): Promise<Output> =>
      retry(() => this.#request("write", key, request));
    const { UploadId } = await send((client) =>
      client.send(new CreateMultipartUploadCommand(this.#object(key)), options),
    );
    const upload = { ...this.#object(key), UploadId };
    const partBytes = Math.max(partBytesMin, Math.ceil(body.size / partsMax));
    try {
      const Parts: CompletedPart[] = [];
      for (let position = 0; position < body.size; position += partBytes) {
        const PartNumber = Parts.length + 1;
        const payload = await this.#payload(await body.read(position, Math.min(partBytes, body.size - position)));
        const { ETag } = await send((client) =>
          client.send(new UploadPartCommand({ ...upload, ...payload, PartNumber }), options),
        );
        Parts.push({ ETag, PartNumber });
      }
      await send((client) =>
        client.send(new CompleteMultipartUploadCommand({ ...upload, MultipartUpload: { Parts } }), options),
      );
    } catch (error) {
      // The first error is the one to report. Parts that remain are left to the bucket's lifecycle rule.
      const abort = new AbortMultipartUploadCommand(upload);
      await this.#client.send(abort, abortOptions(AbortSignal.timeout(connectTimeoutMs))).catch(() => undefined);
      throw error;
    }
  }

  async *#pages(
    folder: string,
    input: Partial<ListObjectsV2CommandInput>,
    signal: AbortSignal | undefined,
  ): AsyncIterable<ListObjectsV2CommandOutput> {
    const { Bucket, Key: Prefix } = this.#object(folder);
    const MaxKeys = pageKeysMax[this.#options.isCommand ? "command" : "member"];
    let ContinuationToken: string | undefined;
    do {
      const command = new ListObjectsV2Command({ ...input, Bucket, Prefix, MaxKeys, ContinuationToken });
      const page = await this.#request("list", folder, async (client) =>
        checkPage(await client.send(command, abortOptions(signal))),
      );
      yield page;
      ContinuationToken = page.IsTruncated === true ? page.NextContinuationToken : undefined;
    } while (ContinuationToken !== undefined);
  }

  async #request<Output>(action: string, key: string, request: (client: S3Client) => Promise<Output>): Promise<Output> {
    try {
      return await request(this.#client);
    } catch (error) {
      throw await this.#failure(action, key, error);
    }
  }

  /** Servers repeat credentials in their errors, so the result is redacted and has no `cause`. */
  async #failure(action: string, key: string, error: unknown): Promise<Error> {
    const failure = describeFailure(error);
    let { reason } = failure;
    if ((error as Error).name === "CredentialsProviderError") {
      // The message of a credential process or file may quote its output.
      reason =
        "no AWS credentials could be loaded: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or check the profile or role";
    } else {
      const credentials = await this.#client.config.credentials().catch(() => undefined);
      for (const secret of [credentials?.sessionToken, credentials?.secretAccessKey, credentials?.accessKeyId])
        if (secret) reason = reason.replaceAll(secret.trim(), "xxxxx");
    }
    const message = `cannot ${action} ${this.url}/${key}: ${reason.replaceAll(/\p{Cc}+/gu, " ").slice(0, 500)}`;
    return this.#options.failure(message, failure.isTransient, failure.hasResponse);
  }
}

/** The SDK reads an empty body or a web page as a listing without objects. */
function checkPage(page: ListObjectsV2CommandOutput): ListObjectsV2CommandOutput {
  if ((page.IsTruncated ?? page.Name ?? page.Contents ?? page.CommonPrefixes) === undefined)
    throw new InvalidResponseError("the response is not an S3 listing", false);
  if (page.IsTruncated === true && !page.NextContinuationToken)
    throw new InvalidResponseError("the listing is truncated and has no continuation token");
  return page;
}

function abortOptions(signal: AbortSignal | undefined): { abortSignal?: AbortSignal } {
  return signal === undefined ? {} : { abortSignal: signal };
}
