/** HTTP requests to client endpoints, with the security of the connection flags. */
import { parseEndpoint, usesTls } from "../../client/endpoint.ts";
import type { HttpResponse } from "../../http1/fetch.ts";
import type { Context } from "../etcdctl/connect.ts";
import { httpGet } from "../shared/http-get.ts";

export function isSecure({ endpoints, security }: Context, endpoint: string): boolean {
  return usesTls(parseEndpoint(endpoint), parseEndpoint(endpoints[0]), security !== undefined);
}

export function httpGetter(context: Context): (endpoint: string, path: string) => Promise<HttpResponse> {
  return async (endpoint, path) => {
    const { address, authority } = parseEndpoint(endpoint);
    if ("path" in address) throw new Error("HTTP over a Unix socket is not supported");
    return httpGet(`${isSecure(context, endpoint) ? "https" : "http"}://${authority}`, path, context);
  };
}
