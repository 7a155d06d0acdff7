/** A GET request to an HTTP endpoint of a member, such as `/health`. */
import { Url } from "../../base/url.ts";
import type { Dial } from "../../http1/client.ts";
import { getOnce, type HttpResponse } from "../../http1/fetch.ts";
import { createNodePlatform, createStderrLogger } from "../../platform/node/index.ts";
import type { ClientSecurity } from "../../client/channel.ts";

export interface HttpGetOptions {
  readonly timeoutMs: number;
  /** Applies to `https` endpoints. */
  readonly security?: ClientSecurity | undefined;
}

export function httpGet(
  endpoint: string,
  path: string,
  { timeoutMs, security }: HttpGetOptions,
): Promise<HttpResponse> {
  const platform = createNodePlatform({ log: createStderrLogger("fatal") });
  const base = Url.parse(endpoint);
  const serverName = security?.serverName ?? base.hostname;
  const tls = { verifiesServer: true, ...security, serverName, alpn: ["http/1.1"], log: platform.log };
  const dial: Dial = ({ scheme }, address) =>
    platform.network.connect(address, { timeoutMs, proxy: "http", tls: scheme === "https" ? tls : undefined });
  return getOnce(platform, { base, path, dial, timeoutMs });
}
