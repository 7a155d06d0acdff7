/** The checks of `--quorate-auto-join` and the flags that depend on it. */
import { join, resolve } from "node:path";
import { messageOf } from "../../base/errors.ts";
import { containsPath } from "../../base/file-path.ts";
import { ipVersion } from "../../base/ip.ts";
import { type NamedUrls, parseUrlsMap } from "../../membership/peer-urls.ts";
import { rejectDuplicateUrls } from "../../server/bootstrap/initial-cluster.ts";
import type { FlagName, FlagValues } from "./flags.ts";

const flag = "--quorate-auto-join";

/** @throws {Error} that names the flags. */
export function checkAutoJoin(values: FlagValues, given: ReadonlyMap<FlagName, unknown>): void {
  const restores = values["quorate-auto-join-restore"];
  for (const name of ["restore-url", "timeline", "identity-file"] as const) {
    if (values[`quorate-auto-join-${name}`] !== "" && !restores)
      throw new Error(`${flag}-${name} has no effect without ${flag}-restore`);
  }
  if (restores && !values["quorate-auto-join"]) throw new Error(`${flag}-restore has no effect without ${flag}`);
  checkDnsName(values);
  if (!values["quorate-auto-join"]) return;
  const repositories = ["quorate-backup-url", "quorate-backup-dir", "quorate-auto-join-restore-url"] as const;
  if (restores && repositories.every((name) => values[name] === "")) {
    throw new Error(`${flag}-restore needs a repository: set --quorate-backup-url or ${flag}-restore-url`);
  }
  if (!given.has("initial-cluster") || values["initial-cluster"] === "") {
    throw new Error(
      `${flag} needs --initial-cluster, with the same list on every member, and excludes discovery and --join`,
    );
  }
  if (values["force-new-cluster"]) throw new Error(`--force-new-cluster is for a single start: omit ${flag} for it`);
  checkList(values);
  checkPeerTls(values);
  checkWalDir(values);
}

function checkDnsName(values: FlagValues): void {
  const name = values["quorate-auto-join-dns-name"];
  if (name === "") return;
  if (!values["quorate-auto-join"]) throw new Error(`${flag}-dns-name has no effect without ${flag}`);
  if (ipVersion(name) !== 0 || !/^[\w-]+(?:\.[\w-]+)*\.?$/.test(name)) {
    throw new Error(`${flag}-dns-name must be one DNS name without a scheme or port, but is ${JSON.stringify(name)}`);
  }
  if (/=unixs?:/.test(values["initial-cluster"])) {
    throw new Error(`${flag}-dns-name cannot be used with Unix sockets in --initial-cluster`);
  }
}

function checkList(values: FlagValues): void {
  let members: NamedUrls[];
  try {
    members = parseUrlsMap(values["initial-cluster"]);
  } catch (cause) {
    throw new Error(`--initial-cluster: ${messageOf(cause)}`, { cause });
  }
  if (members.length === 0) throw new Error("--initial-cluster lists no member");
  rejectDuplicateUrls(members, "initial");
  const advertised = values["initial-advertise-peer-urls"].toSorted();
  for (const { name, peerUrls } of members) {
    const isOwn = name === values.name;
    if (isOwn ? peerUrls.join() === advertised.join() : !peerUrls.some((url) => advertised.includes(url))) continue;
    throw new Error(
      `--initial-cluster lists ${name}=${peerUrls.join(",")}, but this member is ${values.name}=${advertised.join(",")}; ` +
        `${flag} needs the same name and spelling in --name and --initial-advertise-peer-urls`,
    );
  }
}

/** Any caller of the peer port can join, so peer TLS must authenticate callers on every listener. */
function checkPeerTls(values: FlagValues): void {
  const isSecure = values["listen-peer-urls"].map((url) => /^(?:https|unixs):/.test(url));
  if (!isSecure.includes(true)) return;
  if (isSecure.includes(false)) throw new Error(`${flag} needs TLS on all of --listen-peer-urls, or on none`);
  if (values["peer-trusted-ca-file"] !== "" && values["peer-cert-file"] !== "") return;
  throw new Error(`${flag} with peer TLS must verify the peers: set --peer-cert-file and --peer-trusted-ca-file`);
}

/** The WAL directory is renamed independently of `member/`. */
function checkWalDir({ "wal-dir": walDir, "data-dir": dataDir }: FlagValues): void {
  const member = join(dataDir, "member");
  if (walDir === "" || resolve(walDir) === resolve(member, "wal")) return;
  if (containsPath(walDir, member) || containsPath(member, walDir)) {
    throw new Error(`${flag} needs a --wal-dir that neither contains ${member} nor lies in it`);
  }
}
