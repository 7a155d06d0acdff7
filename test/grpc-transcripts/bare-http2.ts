/** Sends one raw HTTP/2 request with Node's implementation, independently of quorate's client. */
import { connect, type IncomingHttpHeaders } from "node:http2";
import { withTimeout } from "./timeout.ts";
import type { Http2Result, Http2Step } from "./transcript.ts";

/** A request counts as unanswered after this long. */
const silenceMs = 1000;

/** Headers that are irrelevant to gRPC. */
const unrecorded = new Set(["date"]);

export async function bareRequest(endpoint: string, step: Http2Step): Promise<Http2Result> {
  const session = connect(endpoint);
  try {
    return await withTimeout(exchange(session, step), () => "the request got no response");
  } finally {
    session.destroy();
  }
}

function exchange(session: ReturnType<typeof connect>, { h2_headers, h2_body_b64 }: Http2Step): Promise<Http2Result> {
  return new Promise((resolve, reject) => {
    const isGet = h2_headers[":method"] === "GET";
    const request = session.request(h2_headers, { endStream: isGet });
    const result: { -readonly [K in keyof Http2Result]: Http2Result[K] } = {};
    const body: Buffer[] = [];
    const finish = (): void => {
      clearTimeout(silence);
      resolve({ ...result, rst_code: request.rstCode ?? 0, body_b64: Buffer.concat(body).toString("base64") });
    };
    const silence = setTimeout(() => {
      if (result.headers !== undefined || h2_body_b64 !== undefined || isGet) return;
      result.timeout = true;
      finish();
    }, silenceMs);
    request.on("response", (headers) => (result.headers = plain(headers) as Record<string, string | number>));
    request.on("trailers", (trailers: IncomingHttpHeaders) => {
      result.trailers = plain(trailers) as Record<string, string>;
    });
    request.on("data", (chunk: Buffer) => body.push(chunk));
    request.on("close", finish);
    request.on("error", reject);
    session.on("error", reject);
    if (h2_body_b64 !== undefined) request.end(Buffer.from(h2_body_b64, "base64"));
  });
}

function plain(headers: IncomingHttpHeaders): Record<string, unknown> {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !unrecorded.has(name)));
}
