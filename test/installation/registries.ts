/** Stand-ins for an OCI registry and an npm registry, on the loopback interface. Both let an upload replace a version. */
import { createHash, randomUUID } from "node:crypto";
import type { IncomingMessage, RequestListener } from "node:http";
import { buffer } from "node:stream/consumers";

interface Response {
  readonly status: number;
  readonly headers?: Record<string, string>;
  readonly body?: Buffer | string;
}

export class Registries {
  /** The tags and versions that were written, in order. */
  readonly published: string[] = [];
  /** Requests whose method and path match fail. */
  failing: RegExp | undefined;
  readonly #stored = new Map<string, Response>();
  readonly #uploads = new Map<string, Buffer>();
  readonly #authorization: string;

  /** @param credentials - USER:PASSWORD of the OCI registry. */
  constructor(credentials: string) {
    this.#authorization = `Basic ${btoa(credentials)}`;
  }

  readonly listener: RequestListener = (request, response) => {
    void buffer(request).then((content) => {
      const { status, headers, body = "" } = this.#respond(request, content);
      response.writeHead(status, { ...headers, "content-length": Buffer.byteLength(body) }).end(body);
    });
  };

  json(path: string): unknown {
    return JSON.parse(String(this.#stored.get(path)?.body));
  }

  #respond(request: IncomingMessage, body: Buffer): Response {
    const { pathname: path, searchParams } = new URL(request.url ?? "", "https://registry");
    if (this.failing?.test(`${request.method} ${path}`)) return failure(403, "DENIED", "access denied");
    const isOci = path.startsWith("/v2/");
    if (isOci && request.headers.authorization !== this.#authorization)
      return { status: 401, headers: { "www-authenticate": 'Basic realm="test"' } };
    if (path === "/v2/") return { status: 200 };
    if (request.method === "GET" || request.method === "HEAD")
      return this.#stored.get(path) ?? failure(404, "MANIFEST_UNKNOWN", "manifest unknown");
    if (path.includes("/blobs/uploads/")) return this.#upload(path, searchParams.get("digest"), body);

    const digest = `sha256:${createHash("sha256").update(body).digest("hex")}`;
    const headers = { "content-type": request.headers["content-type"] ?? "", "docker-content-digest": digest };
    // The document that npm uploads has the form of the one that it downloads.
    this.#stored.set(path, { status: 200, headers, body });
    if (isOci) this.#stored.set(path.replace(/[^/]+$/, digest), { status: 200, headers, body });
    if (!path.endsWith(digest)) this.published.push(path);
    return { status: 201, headers: { "docker-content-digest": digest }, body: isOci ? "" : "{}" };
  }

  /** @param digest - given with the last request of an upload. */
  #upload(path: string, digest: string | null, part: Buffer): Response {
    const location = path.endsWith("/") ? path + randomUUID() : path;
    const body = Buffer.concat([this.#uploads.get(location) ?? Buffer.of(), part]);
    this.#uploads.set(location, body);
    if (digest === null) return { status: 202, headers: { location } };
    this.#stored.set(location.replace(/uploads\/.*/, digest), { status: 200, body });
    return { status: 201 };
  }
}

function failure(status: number, code: string, message: string): Response {
  return {
    status,
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ errors: [{ code, message }] }),
  };
}
