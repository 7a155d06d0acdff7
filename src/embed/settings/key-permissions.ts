/**
 * Warns about a world-readable private key. As in etcd, the key is still used: keys mounted into containers often have
 * mode 0644, and no other user exists there.
 */
import type { Disk } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import type { FlagValues } from "./flags.ts";

/** `--auth-token=jwt,priv-key=PATH,...` */
const jwtKey = /(?:^|,)priv-key=([^,]+)/;
const readableByOthers = 0o004;

/** Checks the JWT signing key. TLS keys are checked where they are read (`platform/node/tls-files.ts`). */
export function warnAboutReadableTokenKey(values: FlagValues, disk: Disk, log: Logger): void {
  const path = jwtKey.exec(values["auth-token"])?.[1];
  if (path === undefined || !disk.exists(path)) return; // the code that reads the file reports that
  const { permissions } = disk.stat(path);
  if ((permissions & readableByOthers) === 0) return;
  log.warn("the private key can be read by every user of this machine", { "key-file": path });
}
