/**
 * Logs failed TLS handshakes with the rejected certificate, its validity dates and the reason. A rejected peer retries
 * ten times a second, so each reason is logged once a minute per host.
 */
import { RateLimitedLogger } from "../../peer/rate-limited-logger.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Address } from "../../platform/address.ts";
import { type ClientTls, RejectedCertificateError } from "../../platform/tls.ts";

/** For a listener. @param message - etcd's message, which identifies the listener. */
export function rejectionLog(log: Logger, clock: Clock, message: string): (remote: Address, error: Error) => void {
  const causes = new RateLimitedLogger(clock);
  return (remote, error) => {
    const [host, address] = "path" in remote ? ["", remote.path] : [remote.host, `${remote.host}:${remote.port}`];
    if (!causes.shouldLog(`${host} ${withoutTime(error)}`)) return;
    log.warn(message, { "remote-addr": address, "server-name": "", error, ...certificateFields(error) });
  };
}

/** For outgoing connections. */
export function dialRejectionLog(log: Logger, clock: Clock): NonNullable<ClientTls["rejected"]> {
  const causes = new RateLimitedLogger(clock);
  return (serverName, error) => {
    if (!causes.shouldLog(`${serverName} ${withoutTime(error)}`)) return;
    log.warn("rejected the certificate of a peer", { "server-name": serverName, error, ...certificateFields(error) });
  };
}

function certificateFields(error: Error): Readonly<Record<string, string>> {
  return error instanceof RejectedCertificateError ? error.fields : {};
}

/** Removes the current time, so that repeated expiry errors count as the same reason. */
function withoutTime({ message }: Error): string {
  return message.replace(/current time \S+/, "");
}
