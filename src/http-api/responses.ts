/**
 * Responses in the format of etcd's HTTP handlers: plain text with a final newline for errors, as Go's `http.Error`
 * writes them.
 */
import type { HandlerRequest, HandlerResponse } from "./handler.ts";

const plainText = "text/plain; charset=utf-8";

/** Sends `text` and a newline as plain text, with `nosniff`. */
export function sendError(response: HandlerResponse, status: number, text: string): void {
  send(response, status, `${text}\n`, { "Content-Type": plainText, "X-Content-Type-Options": "nosniff" });
}

export function sendText(response: HandlerResponse, text: string, headers: Record<string, string> = {}): void {
  send(response, 200, text, { "Content-Type": plainText, ...headers });
}

export function sendJson(
  response: HandlerResponse,
  status: number,
  text: string,
  headers: Record<string, string> = {},
): void {
  send(response, status, text, { "Content-Type": "application/json", ...headers });
}

function send(response: HandlerResponse, status: number, body: string, headers: Record<string, string>): void {
  response.writeHead(status, { ...headers, "Content-Length": Buffer.byteLength(body) });
  response.end(body);
}

export function notFound(response: HandlerResponse): void {
  sendError(response, 404, "404 page not found");
}

/** Go's response to an HTTP/1.1 request without a Host header. */
export function rejectMissingHost(response: HandlerResponse): void {
  const text = "400 Bad Request: missing required Host header";
  send(response, 400, text, { "Content-Type": plainText, Connection: "close" });
}

/** Redirects with status 307, like Go's `http.Redirect`. */
export function redirect(request: HandlerRequest, response: HandlerResponse, location: string): void {
  const isRead = request.method === "GET" || request.method === "HEAD";
  const page = `<a href="${location.replaceAll("&", "&amp;").replaceAll('"', "&#34;").replaceAll("<", "&lt;")}">Temporary Redirect</a>.\n\n`;
  const body = isRead ? page : "";
  send(response, 307, body, { Location: location, ...(isRead ? { "Content-Type": "text/html; charset=utf-8" } : {}) });
}

/** Responds with 405 and returns false unless the request is a GET. */
export function onlyGet(request: HandlerRequest, response: HandlerResponse): boolean {
  if (request.method === "GET") return true;
  response.setHeader("Allow", "GET");
  sendError(response, 405, "Method Not Allowed");
  return false;
}
