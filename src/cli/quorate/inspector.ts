/** Connects the diagnosis library to the cluster that the connection flags name. */
import type { Client } from "../../client/tools/client.ts";
import { parseEndpoint } from "../../client/endpoint.ts";
import type { ClusterAccess } from "../../tools/diagnosis/connections.ts";
import { Inspector } from "../../tools/diagnosis/inspector.ts";
import type { OwnRequests } from "../../tools/diagnosis/own-requests.ts";
import { servedExpiry } from "../../platform/node/certificate-expiry.ts";
import { NodeClock } from "../../platform/node/clock.ts";
import type { Context } from "../etcdctl/connect.ts";
import { httpGetter, isSecure } from "./endpoint-http.ts";
import { shellOf } from "./doctor/shell.ts";

const defaultTimeoutMs = 5_000;

export function openInspector(context: Context, own?: OwnRequests, shell = shellOf(context)): Inspector {
  const { endpoints, security, connect } = context;
  const timeoutMs = context.timeoutMs > 0 ? context.timeoutMs : defaultTimeoutMs;
  let login: Client | undefined;
  const access: ClusterAccess = {
    endpoints,
    timeoutMs,
    clock: new NodeClock(),
    shell,
    async logIn(createClient) {
      // Without a password, logging in again cannot produce a new token.
      if (login?.hasCredentials !== false) login = await connect(endpoints, false, undefined, createClient);
      login.close();
      return login.token;
    },
    connect: (endpoint, token, createClient) => connect([endpoint], false, { token }, createClient),
    httpGet: httpGetter({ ...context, timeoutMs }),
    async serverCertificate(endpoint) {
      const { address, serverName, problem } = parseEndpoint(endpoint);
      if (problem !== undefined || !isSecure(context, endpoint)) return undefined;
      return servedExpiry(address, { ...security, serverName: security?.serverName ?? serverName, timeoutMs });
    },
  };
  return new Inspector(access, own);
}
