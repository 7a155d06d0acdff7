/**
 * One connection per endpoint, all with the same token. Logging in needs a quorum and a voter, so it is done once, through the
 * user's endpoints. Without a token the calls are still made: a certificate may identify the user, or authentication may be off.
 */
import { ClientError } from "../../client/client-error.ts";
import type { CallOptions, Client, ClientOptions, Fields } from "../../client/tools/client.ts";
import type { Method } from "../../client/methods.ts";
import type { HttpResponse } from "../../http1/fetch.ts";
import type { Clock } from "../../platform/clock.ts";
import { Code, reasons } from "../../wire/errors.ts";
import type { Shell } from "./shell.ts";

export interface CertificateExpiry {
  readonly subject: string;
  readonly notAfter: number;
}

type CreateClient = ClientOptions["createClient"];

/** How the library reaches a cluster. */
export interface ClusterAccess {
  readonly endpoints: readonly string[];
  /** For each request. */
  readonly timeoutMs: number;
  readonly clock: Clock;
  /** For the commands in findings. */
  readonly shell?: Shell;
  /** Resolves to the token for the user's credentials, if any. */
  logIn(createClient: CreateClient): Promise<string | undefined>;
  connect(endpoint: string, token: string | undefined, createClient: CreateClient): Promise<Client>;
  httpGet(endpoint: string, path: string): Promise<HttpResponse>;
  /** Resolves to undefined without TLS, or if the handshake fails. */
  serverCertificate(endpoint: string): Promise<CertificateExpiry | undefined>;
}

const loginIntervalMinMs = 5_000;
const staleToken: readonly string[] = [
  reasons.invalidAuthToken.message,
  reasons.authOldRevision.message,
  reasons.userEmpty.message,
];

export class Connections {
  readonly access: ClusterAccess;
  /** Why the last login failed. */
  loginError: unknown = undefined;
  readonly #createClient: CreateClient;
  readonly #clients = new Map<string, Promise<Client>>();
  #token: string | undefined;
  #login: Promise<void> | undefined;
  #nextLoginMs = -Infinity;
  #isClosed = false;

  constructor(access: ClusterAccess, createClient?: CreateClient) {
    this.#createClient = createClient;
    this.access = access;
  }

  /** Waits for the first login. @throws the error of wrong credentials. */
  async ready(): Promise<void> {
    await (this.#login ?? this.#logIn());
    const { loginError } = this;
    if (loginError instanceof Error && loginError.message === reasons.authFailed.message) throw loginError;
  }

  /** @throws {ClientError} */
  async call<Request, Response>(
    endpoint: string,
    method: Method<Request, Response>,
    fields: Fields<Request>,
    options: CallOptions = {},
  ): Promise<Response> {
    const attempt = async (): Promise<Response> =>
      (await this.#clientOf(endpoint)).call(method, fields, { timeoutMs: this.access.timeoutMs, ...options });
    const token = this.#token;
    try {
      return await attempt();
    } catch (error) {
      if (!(error instanceof ClientError) || !staleToken.includes(error.description)) throw error;
      await this.#logIn();
      if (this.#token === token) throw error;
      return attempt();
    }
  }

  /** The cause and the likely fix, if the endpoint is not connected and the client can tell why. */
  async connectionProblem(endpoint: string): Promise<string | undefined> {
    const client = await this.#clients.get(endpoint)?.catch(() => undefined);
    return (await client?.connectionCauses())?.at(0)?.text;
  }

  close(): void {
    this.#isClosed = true;
    this.#closeClients();
  }

  #clientOf(endpoint: string): Promise<Client> {
    if (this.#isClosed) throw new ClientError(Code.Canceled, "closed", "the connections are closed");
    let client = this.#clients.get(endpoint);
    if (client === undefined)
      this.#clients.set(endpoint, (client = this.access.connect(endpoint, this.#token, this.#createClient)));
    return client;
  }

  #logIn(): Promise<void> {
    const { clock } = this.access;
    if (this.#login !== undefined && (this.#isClosed || clock.monotonic() < this.#nextLoginMs)) return this.#login;
    this.#nextLoginMs = Infinity;
    this.#login = this.access
      .logIn(this.#createClient)
      .then((token) => this.#useToken(token))
      .catch((error: unknown) => void (this.loginError = error))
      .finally(() => (this.#nextLoginMs = clock.monotonic() + loginIntervalMinMs));
    return this.#login;
  }

  #useToken(token: string | undefined): void {
    this.loginError = undefined;
    if (token === this.#token) return;
    this.#token = token;
    for (const client of this.#clients.values()) {
      client.then((open) => open.useToken(token)).catch(() => undefined);
    }
  }

  #closeClients(): void {
    // A connection that failed has rejected its callers already.
    for (const client of this.#clients.values()) client.then((open) => open.close()).catch(() => undefined);
    this.#clients.clear();
  }
}

/** Whether the member rejected the caller, and so is running. */
export function isDenied(error: unknown): boolean {
  if (!(error instanceof ClientError)) return false;
  const { code, description } = error;
  return (
    code === Code.PermissionDenied || staleToken.includes(description) || description === reasons.userNotFound.message
  );
}

export function isUnimplemented(error: unknown): boolean {
  return error instanceof ClientError && error.code === Code.Unimplemented;
}
