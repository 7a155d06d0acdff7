/**
 * Handshakes that failed, as the log tells of them: with the certificate that was refused, its dates and the reason. Who is
 * refused tries again, ten times a second: each reason is said once a minute for each host.
 */
import { RateLimitedLogger } from "../../peer/rate-limited-logger.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Address } from "../../platform/address.ts";
import { type ClientTls, RefusedCertificate } from "../../platform/tls.ts";

/** For a listener. @param message - etcd's, which says what listener it is. */
export function rejectionLog(log: Logger, clock: Clock, message: string): (remote: Address, error: Error) => void {
  const causes = new RateLimitedLogger(clock);
  return (remote, error) => {
    const [host, address] = "path" in remote ? ["", remote.path] : [remote.host, `${remote.host}:${remote.port}`];
    if (!causes.isNews(`${host} ${withoutTime(error)}`)) return;
    log.warn(message, { "remote-addr": address, "server-name": "", error, ...certificateFields(error) });
  };
}

/** For whoever dials. */
export function refusalLog(log: Logger, clock: Clock): NonNullable<ClientTls["refused"]> {
  const causes = new RateLimitedLogger(clock);
  return (serverName, error) => {
    if (!causes.isNews(`${serverName} ${withoutTime(error)}`)) return;
    log.warn("refused the certificate of a peer", { "server-name": serverName, error, ...certificateFields(error) });
  };
}

function certificateFields(error: Error): Readonly<Record<string, string>> {
  return error instanceof RefusedCertificate ? error.fields : {};
}

/** That a certificate has expired is the same reason a second later. */
function withoutTime({ message }: Error): string {
  return message.replace(/current time \S+/, "");
}
