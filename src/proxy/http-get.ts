/** A GET request to an HTTP endpoint of one of the proxy's members. */
import { Url } from "../base/url.ts";
import { parseEndpoint, usesTls } from "../client/endpoint.ts";
import { type Dial, HttpDialer } from "../http1/client.ts";
import { fetchWhole } from "../http1/fetch.ts";
import type { Platform } from "../platform/platform.ts";
import type { ClientTls } from "../platform/tls.ts";

const limits = { timeoutMs: 10_000, bodyBytesMax: 64 << 20 };
/** A client endpoint need not be a URL, so the address and the Host header are supplied separately. */
const base = Url.parse("http://member");

/**
 * @param tls - settings for endpoints that use TLS, if any.
 * @returns the response body.
 * @throws {Error} if the request fails or the status is not 200.
 */
export async function httpGet(
  endpointText: string,
  path: string,
  platform: Platform,
  tls: Omit<ClientTls, "serverName"> | undefined,
): Promise<Uint8Array> {
  const endpoint = parseEndpoint(endpointText);
  if (endpoint.problem !== undefined) throw new Error(endpoint.problem);
  const isSecure = usesTls(endpoint, endpoint, tls !== undefined);
  const dial: Dial = (_url, _address, timeoutMs) =>
    platform.network.connect(endpoint.address, {
      timeoutMs,
      tls: isSecure && tls !== undefined ? { ...tls, serverName: endpoint.serverName } : undefined,
    });
  const dialer = new HttpDialer({ platform, dialTimeoutMs: limits.timeoutMs, dial });
  const request = { method: "GET", base, host: endpoint.authority, path, fields: [] } as const;
  const { head, body } = await fetchWhole(dialer, request, limits);
  if (head.status !== 200) throw new Error(`GET ${path} from ${endpoint.authority} returned status ${head.status}`);
  return body;
}
