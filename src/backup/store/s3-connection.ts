/**
 * Sends S3 requests with current credentials. The SDK caches files and credentials for the life of a client, so a
 * rotation takes a new client. All clients share their sockets.
 */
import { S3Client } from "@aws-sdk/client-s3";
import { fromIni } from "@aws-sdk/credential-provider-ini";
import { externalDataInterceptor } from "@smithy/core/config";
import {
  type AwsKeys,
  type AwsSettings,
  type AwsTarget,
  type CredentialSource,
  loadAwsSettings,
} from "./aws-settings.ts";
import { processTimeoutMs, runCredentialProcess } from "./credential-process.ts";
import type { S3Location } from "./location.ts";
import type { Agents } from "./proxy-agents.ts";
import { ClassifiedError, describeFailure, isRejectedCredential, redirectedRegion } from "./s3-errors.ts";

export interface S3ConnectionOptions extends S3Location {
  readonly url: string;
  /** A command retries by itself, and may parse large pages. */
  readonly isCommand: boolean;
  /** @param caFile - empty for the system's roots. */
  readonly createAgents: (caFile: string) => Promise<Agents>;
  /** The errors are classes of the main bundle. */
  readonly missing: (key: string) => Error;
  readonly failure: (message: string, isTransient: boolean, hasResponse: boolean) => Error;
}

export type Request<Output> = (client: S3Client) => Promise<Output>;

interface Session {
  readonly client: S3Client;
  readonly settings: AwsSettings;
  readonly createdMs: number;
}

export const connectTimeoutMs = 5_000;
const idleTimeoutMs = 20_000;
/** A request rereads the AWS files if they were read longer ago than this. */
const rereadMs = 5_000;
/** Limits how often rejected requests run a credential process or call STS. */
const renewalPauseMs = 1_000;
/** Longer than the SDK's attempts at a container or instance metadata endpoint. */
const metadataTimeoutMs = 15_000;
/** A profile may run a credential process and then call STS. */
const credentialsTimeoutMs = processTimeoutMs + 4 * idleTimeoutMs;
const silent = { trace() {}, debug() {}, info() {}, warn() {}, error() {} };

externalDataInterceptor.interceptToken("exec", runCredentialProcess);

export class S3Connection {
  readonly options: S3ConnectionOptions;
  /** SHA-256 of request bodies, computed in slices. The SDK would hash each body in one blocking call to sign it. */
  readonly payloadHashes = new WeakMap<object, string>();
  /** Fixed with the first credentials: a half-written file must not send backups to another server. */
  #route: { readonly target: AwsTarget; readonly agents: Agents } | undefined;
  /** The bucket's region, if a redirect has named one. STS keeps the configured region. */
  #bucketRegion: string | undefined;
  #session: Session | undefined;
  #loading: Promise<Session> | undefined;
  #readMs = 0;
  /** The current and the previous keys, for redaction. */
  #keys: readonly AwsKeys[] = [];

  constructor(options: S3ConnectionOptions) {
    this.options = options;
  }

  /** Repeats a rejected request once if other credentials are available. @throws the SDK's errors. */
  async send<Output>(request: Request<Output>): Promise<Output> {
    const session = await this.#current();
    let keys: AwsKeys | undefined;
    try {
      keys = await this.#keysOf(session);
      return await this.#followRedirect(request, session);
    } catch (error) {
      if (keys !== undefined && !isRejectedCredential(error)) throw error;
      const isFresh = performance.now() - session.createdMs < renewalPauseMs;
      const renewed = this.#session === session && !isFresh ? await this.#load(true) : this.#session!;
      if (renewed === session || isSame(await this.#keysOf(renewed), keys)) throw error;
      return this.#followRedirect(request, renewed);
    }
  }

  /** As {@link send}. @throws {StoreError} */
  async request<Output>(action: string, key: string, request: Request<Output>): Promise<Output> {
    try {
      return await this.send(request);
    } catch (error) {
      throw this.failure(action, key, error);
    }
  }

  /** Servers repeat credentials in their errors, so the result is redacted and has no `cause`. */
  failure(action: string, key: string, error: unknown): Error {
    const failure = describeFailure(error);
    let { reason } = failure;
    for (const { sessionToken, secretAccessKey, accessKeyId } of error instanceof ClassifiedError ? [] : this.#keys)
      for (const secret of [sessionToken, secretAccessKey, accessKeyId])
        if (secret) reason = reason.replaceAll(secret, "xxxxx");
    const message = `cannot ${action} ${this.options.url}/${key}: ${reason.replaceAll(/\p{Cc}+/gu, " ").slice(0, 500)}`;
    return this.options.failure(message, failure.isTransient, failure.hasResponse);
  }

  close(): void {
    this.#route?.agents.httpAgent.destroy();
    this.#route?.agents.httpsAgent.destroy();
  }

  /** The SDK's `followRegionRedirects` would send every request, with its body, to the wrong region first. */
  async #followRedirect<Output>(request: Request<Output>, { client }: Session): Promise<Output> {
    try {
      return await request(client);
    } catch (error) {
      const region = redirectedRegion(error);
      if (region === undefined) throw error;
      this.#bucketRegion = region;
      return request(client);
    }
  }

  /** Keeps the credentials in use while their replacement cannot be loaded. */
  async #current(): Promise<Session> {
    const session = this.#session;
    if (session === undefined) return this.#load(true);
    return performance.now() - this.#readMs < rereadMs ? session : this.#load(false).catch(() => session);
  }

  /** @param isForced - replaces the client even if the files are unchanged. */
  #load(isForced: boolean): Promise<Session> {
    this.#loading ??= this.#createSession(isForced).finally(() => {
      this.#loading = undefined;
      this.#readMs = performance.now();
    });
    return this.#loading;
  }

  async #createSession(isForced: boolean): Promise<Session> {
    const previous = this.#session;
    const settings = await loadAwsSettings(this.options).catch((error: Error) => {
      throw new ClassifiedError(error.message, { isTransient: previous !== undefined, hasResponse: false });
    });
    if (previous !== undefined && !isForced && JSON.stringify(settings) === JSON.stringify(previous.settings))
      return previous;
    const { target } = settings;
    const route = this.#route ?? { target, agents: await this.options.createAgents(target.caFile) };
    for (const [path, text] of settings.sdkFiles) externalDataInterceptor.interceptFile(path, text);
    const client = this.#createClient(settings, route.target, route.agents);
    await this.#keysOf({ client, settings });
    this.#route = route;
    return (this.#session = { client, settings, createdMs: performance.now() });
  }

  #createClient({ credentials, sdkProfile: profile }: AwsSettings, target: AwsTarget, agents: Agents): S3Client {
    // STS and SSO use these agents too. The container and instance metadata endpoints do not, so no proxy sees them.
    const requestHandler = {
      connectionTimeout: connectTimeoutMs,
      socketTimeout: idleTimeoutMs,
      logger: silent,
      ...agents,
    };
    const client = new S3Client({
      ...(target.endpoint === "" ? { ignoreConfiguredEndpointUrls: true } : { endpoint: target.endpoint }),
      ...(this.options.isCommand ? { maxAttempts: 1 } : {}),
      ...(credentials.kind === "variables" ? { credentials: { ...credentials.keys } } : {}),
      // The SDK's default chain would continue with the instance role when the profile fails.
      ...(credentials.kind === "profile" || credentials.kind === "process"
        ? { credentials: fromIni({ profile, logger: silent, clientConfig: { requestHandler } }) }
        : {}),
      profile,
      region: target.region,
      forcePathStyle: target.isPathStyle,
      systemClockOffset: this.#session?.client.config.systemClockOffset ?? 0,
      // Several S3 servers mishandle the SDK's default checksums. Content-MD5 works with all of them.
      requestChecksumCalculation: "WHEN_REQUIRED",
      responseChecksumValidation: "WHEN_REQUIRED",
      expectContinueHeader: false,
      logger: silent,
      requestHandler,
    });
    // The signer calls this provider too. It has no `invalidate`, so only `send` replaces rejected credentials.
    const provider = client.config.credentials;
    const limited: typeof provider = (properties) => withinTimeout(provider(properties), credentials);
    client.config.credentials = Object.assign(limited, { memoized: true });
    // The resolved endpoint also determines the region of the signature.
    const { endpointProvider } = client.config;
    client.config.endpointProvider = (parameters, context) =>
      endpointProvider({ ...parameters, Region: this.#bucketRegion ?? parameters.Region }, context);
    client.middlewareStack.add(
      (next) => (args) => {
        const { body, headers } = args.request as { body?: object; headers: Record<string, string> };
        const hash = body && this.payloadHashes.get(body);
        if (hash !== undefined) headers["x-amz-content-sha256"] = hash;
        return next(args);
      },
      { step: "build" },
    );
    return client;
  }

  /** The SDK refreshes credentials that expire. */
  async #keysOf({ client, settings }: Pick<Session, "client" | "settings">): Promise<AwsKeys> {
    try {
      const keys = await client.config.credentials();
      if (!isSame(keys, this.#keys.at(0))) this.#keys = [keys, ...this.#keys.slice(0, 1)];
      return keys;
    } catch (error) {
      const source = settings.credentials;
      if (source.kind === "variables" || (error as Error).name !== "CredentialsProviderError") {
        const { reason, isTransient } = describeFailure(error);
        throw new ClassifiedError(`no AWS credentials could be loaded: ${reason}`, { isTransient, hasResponse: false });
      }
      // The SDK's message may quote the output of a credential process.
      const isTransient = this.#session !== undefined || source.kind === "process" || source.kind === "container";
      throw new ClassifiedError(source.failure, { isTransient, hasResponse: false });
    }
  }
}

/** The SDK waits forever if the response of a container or instance metadata endpoint stalls or is cut short in its body. */
function withinTimeout(loading: Promise<AwsKeys>, { kind }: CredentialSource): Promise<AwsKeys> {
  const timeoutMs = kind === "container" || kind === "instance" ? metadataTimeoutMs : credentialsTimeoutMs;
  return new Promise((resolve, reject) => {
    const reason = `their source gave no complete response within ${timeoutMs / 1_000} s`;
    const timer = setTimeout(
      () => reject(new ClassifiedError(reason, { isTransient: true, hasResponse: false })),
      timeoutMs,
    );
    void loading.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

function isSame(a: AwsKeys, b: AwsKeys | undefined): boolean {
  return (
    a.accessKeyId === b?.accessKeyId && a.secretAccessKey === b.secretAccessKey && a.sessionToken === b.sessionToken
  );
}

export function abortOptions(signal: AbortSignal | undefined): { abortSignal?: AbortSignal } {
  return signal === undefined ? {} : { abortSignal: signal };
}
