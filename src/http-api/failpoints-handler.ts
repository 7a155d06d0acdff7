/**
 * gofail's HTTP API for failpoints: `GET /` lists them, `GET /name` returns a failpoint's terms, `GET /name/count` its
 * hit count, `PUT /name` sets its terms, `PUT /failpoints` sets several, and `DELETE /name` disables it.
 */
import { type Failpoints, FailpointSyntaxError, isFailpointName } from "../base/failpoints.ts";
import type { Handler, HandlerRequest, HandlerResponse } from "./handler.ts";
import { sendError, sendText } from "./responses.ts";

/** Terms are a line of text. */
const bodyBytesMax = 64 * 1024;
/** The path that sets several failpoints: `name=terms;name=terms`. */
const allName = "failpoints";
const unknownFailpoint = "failpoint: failpoint does not exist";

export function failpointsHandler(failpoints: Failpoints): Handler {
  return (request, response, url) => {
    const name = decodeURIComponent(url.pathname.slice(1));
    if (request.method === "GET") show(failpoints, name, response);
    else if (request.method === "PUT") put(failpoints, name, request, response);
    else if (request.method === "DELETE") {
      if (!isFailpointName(name)) return sendError(response, 404, `failed to delete failpoint ${unknownFailpoint}`);
      failpoints.clear(name);
      sendNoContent(response);
    } else {
      response.setHeader("Allow", "PUT, GET, DELETE");
      sendError(response, 405, "Method not allowed");
    }
  };
}

function show(failpoints: Failpoints, path: string, response: HandlerResponse): void {
  if (path === "") return sendText(response, `${failpoints.list().join("\n")}\n`);
  const isCount = path.endsWith("/count");
  const name = isCount ? path.slice(0, -"/count".length) : path;
  if (!isFailpointName(name)) return sendError(response, 404, `failed to GET: ${unknownFailpoint}`);
  const point = failpoints.slots[name];
  if (isCount) sendText(response, String(point?.hits ?? 0));
  else if (point === undefined) sendError(response, 404, "failed to GET: failpoint: failpoint is disabled");
  else sendText(response, `${point.terms}\n`);
}

function put(failpoints: Failpoints, name: string, request: HandlerRequest, response: HandlerResponse): void {
  const chunks: Buffer[] = [];
  let size = 0;
  request.on("data", (chunk: Buffer) => {
    size += chunk.length;
    if (size <= bodyBytesMax) chunks.push(chunk);
  });
  request.on("end", () => {
    if (size > bodyBytesMax) return sendError(response, 400, `terms are longer than ${bodyBytesMax} bytes`);
    const terms = Buffer.concat(chunks).toString("utf8");
    try {
      if (name.toLowerCase() === allName) failpoints.setAll(terms);
      else if (isFailpointName(name)) failpoints.set(name, terms);
      else return sendError(response, 404, `fail to set failpoint: ${unknownFailpoint}`);
      sendNoContent(response);
    } catch (error) {
      if (!(error instanceof FailpointSyntaxError)) throw error;
      sendError(response, 400, `fail to set failpoint: ${error.message}`);
    }
  });
}

function sendNoContent(response: HandlerResponse): void {
  response.writeHead(204);
  response.end();
}
