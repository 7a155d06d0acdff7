/** Connects the diagnosis library to the cluster that the connection flags name. */
import type { Client } from "../../client/tools/client.ts";
import { parseEndpoint, usesTls } from "../../client/endpoint.ts";
import { Inspector } from "../../tools/diagnosis/inspector.ts";
import { servedExpiry } from "../../platform/node/certificate-expiry.ts";
import { NodeClock } from "../../platform/node/clock.ts";
import type { Context } from "../etcdctl/connect.ts";
import { httpGet } from "../shared/http-get.ts";
import { shellOf } from "./doctor/shell.ts";

const defaultTimeoutMs = 5_000;

export function openInspector(context: Context): Inspector {
  const { endpoints, security, connect } = context;
  const timeoutMs = context.timeoutMs > 0 ? context.timeoutMs : defaultTimeoutMs;
  const isSecure = (endpoint: string): boolean =>
    usesTls(parseEndpoint(endpoint), parseEndpoint(endpoints[0]), security !== undefined);
  let login: Client | undefined;
  return new Inspector({
    endpoints,
    timeoutMs,
    clock: new NodeClock(),
    shell: shellOf(context),
    async logIn() {
      // Without a password, logging in again cannot produce a new token.
      if (login?.hasCredentials !== false) login = await connect(endpoints, false);
      login.close();
      return login.token;
    },
    connect: (endpoint, token) => connect([endpoint], false, { token }),
    async httpGet(endpoint, path) {
      const { address, authority } = parseEndpoint(endpoint);
      if ("path" in address) throw new Error("HTTP over a Unix socket is not supported");
      return httpGet(`${isSecure(endpoint) ? "https" : "http"}://${authority}`, path, { timeoutMs, security });
    },
    async serverCertificate(endpoint) {
      const { address, serverName, problem } = parseEndpoint(endpoint);
      if (problem !== undefined || !isSecure(endpoint)) return undefined;
      return servedExpiry(address, { ...security, serverName: security?.serverName ?? serverName, timeoutMs });
    },
  });
}
