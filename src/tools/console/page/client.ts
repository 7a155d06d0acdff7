/** Calls to the console's server. */
import type { Api, Failure, FailureKind } from "../api.ts";

/** A call may rightly take minutes, so it has no timeout. While it is in flight, the console must respond to probes. */
const probeIntervalMs = 4_000;
const probeTimeoutMs = 5_000;

export class RequestError extends Error {
  /** `offline`: the console's own process did not respond. */
  readonly kind: FailureKind | "offline";

  constructor(kind: RequestError["kind"], message: string) {
    super(message);
    this.kind = kind;
  }
}

export function requestErrorOf(error: unknown): RequestError {
  return error instanceof RequestError ? error : new RequestError("failed", String(error));
}

/**
 * Moves the token from the printed URL to local storage, so that links can be shared and opened in new tabs. Storage is
 * separate for each port.
 *
 * @returns whether the URL had a token.
 */
export function takeToken(): boolean {
  const token = /^#token=([\w-]+)$/.exec(location.hash)?.[1];
  if (token === undefined) return false;
  localStorage.setItem("token", token);
  history.replaceState(null, "", "#/overview");
  return true;
}

/** @throws {RequestError} */
export async function call<Method extends keyof Api>(
  method: Method,
  request: Api[Method][0],
  signal: AbortSignal | null = null,
): Promise<Api[Method][1]> {
  let response: Response;
  let body: unknown;
  const inFlight = new AbortController();
  // A console that resumes would still apply a write, so the page waits for its outcome.
  if (method !== "write") abortWhenUnresponsive(inFlight);
  try {
    response = await post(method, request, AbortSignal.any([inFlight.signal, ...(signal ? [signal] : [])]));
    body = await response.json();
  } catch {
    throw new RequestError("offline", "Check that quorate console is still running.");
  } finally {
    inFlight.abort();
  }
  if (response.ok) return body as Api[Method][1];
  const { kind, message } = body as Failure;
  throw new RequestError(kind, message);
}

function post(method: keyof Api, request: object, signal: AbortSignal): Promise<Response> {
  return fetch(`/api/${method}`, {
    method: "POST",
    headers: { authorization: `Bearer ${localStorage.getItem("token")}`, "content-type": "application/json" },
    body: JSON.stringify(request),
    signal,
  });
}

function abortWhenUnresponsive(inFlight: AbortController): void {
  setTimeout(() => {
    if (inFlight.signal.aborted) return;
    post("session", {}, AbortSignal.timeout(probeTimeoutMs)).then(
      () => abortWhenUnresponsive(inFlight),
      () => inFlight.abort(),
    );
  }, probeIntervalMs);
}
