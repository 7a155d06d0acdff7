/** Replaces clientv3's `context deadline exceeded` with the cause of the failure at each endpoint. */
import { printableText } from "../../../base/printable-text.ts";
import type { ClientSecurity } from "../../../client/channel.ts";
import type { LinkStatus } from "../../../client/link.ts";
import { ClientError, type ConnectionCause } from "../../../client/client-error.ts";
import type { Explainer } from "../../../client/tools/client.ts";
import { printableEndpoint } from "../../../tools/diagnosis/text.ts";
import { Code } from "../../../wire/errors.ts";
import { type Cause, causeOf, httpServerCause } from "./failure-cause.ts";

const firstAttemptMsMax = 2_000;

const noResponse: Cause = {
  kind: "no-response",
  text: "connected, but the request timed out; the member may be paused, overloaded or without a quorum, or --command-timeout may be too short",
};

export function createExplainer(security: ClientSecurity | undefined): Explainer {
  /** Concurrent calls that fail together share the probes of a connection attempt. */
  const known = new WeakMap<object, Promise<Cause>>();
  const failureCause = (link: LinkStatus): Promise<Cause> => {
    const key = link.failure ?? link;
    const cause = known.get(key) ?? causeOf(link, security);
    known.set(key, cause);
    return cause;
  };

  return async (error, channel) => {
    if (error.connectionCauses.length > 0 || error.description.startsWith("etcdserver: ")) return error;
    const isTimeout = error.code === Code.DeadlineExceeded || error.description === "context deadline exceeded";
    // A short timeout can expire before the first connection attempt has shown its cause.
    if (isTimeout || error.code === Code.Unavailable) await channel.firstAttempts(firstAttemptMsMax);
    const { links } = channel;
    const connected = links.filter(({ isReady }) => isReady);
    if (connected.length === 0 && (isTimeout || (error.code === Code.Unavailable && links.some(hasFailed)))) {
      // oxlint-disable-next-line promise/no-promise-in-callback -- the rule mistakes any function that takes an error for a callback
      return explained(error, "cannot connect to", links, await Promise.all(links.map(failureCause)));
    }
    if (isTimeout) {
      const causes = connected.map(() => noResponse);
      return explained(error, "no response from", connected, causes);
    }
    if (connected.length !== 1 || !/HTTP status|content-type/i.test(error.description)) return error;
    const cause = await httpServerCause(connected[0], connected[0].isSecure ? "https" : "http", security);
    return cause === undefined ? error : explained(error, "cannot use", connected, [cause]);
  };
}

function hasFailed({ failure }: LinkStatus): boolean {
  return failure !== undefined;
}

/** Names the endpoints that have the same cause together. */
function explained(
  error: ClientError,
  verb: string,
  links: readonly LinkStatus[],
  found: readonly Cause[],
): ClientError {
  const connectionCauses = links.map(({ endpoint }, index): ConnectionCause => {
    const { kind, text } = found[index];
    return { endpoint: printableEndpoint(endpoint.text), kind, text: printableText(text) };
  });
  const sentences = [...new Set(connectionCauses.map(({ text }) => text))].map((text) => {
    const endpoints = connectionCauses.filter((cause) => cause.text === text).map(({ endpoint }) => endpoint);
    return `${verb} ${endpoints.join(", ")}: ${text}`;
  });
  const message = sentences.join(". Also, ");
  return new ClientError(error.code, message, message, { cause: error.cause, connectionCauses });
}
