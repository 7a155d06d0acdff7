/** Fetches the metrics of one of the proxy's members. */
import { Url } from "../base/url.ts";
import { parseEndpoint, usesTls } from "../client/endpoint.ts";
import { withoutPrefixLabels } from "../http-api/metrics/prefix-labels.ts";
import type { Dial } from "../http1/client.ts";
import { getOnce } from "../http1/fetch.ts";
import type { Platform } from "../platform/platform.ts";
import type { ClientTls } from "../platform/tls.ts";

const path = "/metrics";
const timeoutMs = 10_000;
/** A client endpoint need not be a URL, so the address and the Host header are supplied separately. */
const base = Url.parse("http://member");

/**
 * @param tls - settings for endpoints that use TLS, if any.
 * @returns the response body without key prefixes: the proxy's listeners may be less protected than the member's.
 * @throws {Error} if the request fails or the status is not 200.
 */
export async function fetchMemberMetrics(
  endpointText: string,
  platform: Platform,
  tls: Omit<ClientTls, "serverName"> | undefined,
): Promise<Uint8Array> {
  const endpoint = parseEndpoint(endpointText);
  if (endpoint.problem !== undefined) throw new Error(endpoint.problem);
  const isSecure = usesTls(endpoint, endpoint, tls !== undefined);
  const dial: Dial = () =>
    platform.network.connect(endpoint.address, {
      timeoutMs,
      tls: isSecure && tls !== undefined ? { ...tls, serverName: endpoint.serverName } : undefined,
    });
  const { head, body } = await getOnce(platform, { base, host: endpoint.authority, path, dial, timeoutMs });
  if (head.status !== 200) throw new Error(`GET ${path} from ${endpoint.authority} returned status ${head.status}`);
  return Buffer.from(withoutPrefixLabels(Buffer.from(body).toString()));
}
