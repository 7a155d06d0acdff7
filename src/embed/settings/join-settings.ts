/**
 * `--join`: derives a new member's settings from a running cluster. The first start fetches the member list from a peer
 * port. Later starts read the identity from the data directory and need no running peer.
 */
import { messageOf } from "../../base/errors.ts";
import { Url } from "../../base/url.ts";
import type { ClusterMember } from "../../membership/member.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Platform } from "../../platform/platform.ts";
import { fetchMembers } from "../../repair/fetch-members.ts";
import {
  deriveClientUrls,
  initialClusterOf,
  listenUrlFor,
  type JoiningMember,
  findOwnMember,
} from "../../repair/joining.ts";
import { StartError } from "../../server/contract/start-error.ts";
import { storedIdentity, hasWal } from "../../server/bootstrap/stored-identity.ts";
import type { FlagValues } from "./flags.ts";
import { type Settings, withValues } from "./settings.ts";
import { joiningTls } from "./tls-settings.ts";

/** The flags that `--join` derives unless they are set. */
type DerivedFlags = Pick<
  FlagValues,
  | "initial-cluster"
  | "initial-advertise-peer-urls"
  | "listen-peer-urls"
  | "advertise-client-urls"
  | "listen-client-urls"
>;

/**
 * Completes the settings from the cluster's member list. Without `--join`, returns them unchanged.
 *
 * @throws {StartError}
 */
export async function joinSettings(settings: Settings, platform: Platform, log: Logger): Promise<Settings> {
  const { values } = settings;
  if (values.join.length === 0) return settings;
  const self = storedIdentity(platform.disk, values["data-dir"], settings.member.walDir);
  if (self?.member !== undefined) {
    const urls = [...self.member.peerUrls, ...self.member.clientUrls];
    const isLocal = await localUrls(urls, platform);
    const derived = deriveFlags(settings, { own: self.member, members: [self.member], isLocal });
    log.info("the member has already joined its cluster; not contacting the --join URLs", { ...derived });
    return withValues(settings, derived);
  }
  const config = { ...settings.member, peerTls: joiningTls(values, platform.clock, log) };
  const { members } = await fetchMembers({ config, platform, log, peerUrls: values.join }).catch((error: unknown) => {
    const urls = values.join.join(",");
    throw new StartError(`--join: no member responds at ${urls}, which must be peer URLs: ${messageOf(error)}`);
  });
  const isLocal = await localUrls(
    members.flatMap(({ peerUrls }) => peerUrls),
    platform,
  );
  const hasRun = hasWal(platform.disk, values["data-dir"], settings.member.walDir);
  const own = requireOwnMember(values, { id: self?.id, hasRun, isLocal }, members);
  const derived = deriveFlags(settings, { own, members, isLocal });
  log.info("derived the join settings from the cluster", { ...derived });
  return withValues(settings, derived);
}

function requireOwnMember(
  values: FlagValues,
  facts: Pick<JoiningMember, "id" | "hasRun" | "isLocal">,
  members: readonly ClusterMember[],
): ClusterMember {
  try {
    return findOwnMember({ name: values.name, peerUrls: values["initial-advertise-peer-urls"], ...facts }, members);
  } catch (cause) {
    throw new StartError(`--join: ${messageOf(cause)}`, { cause });
  }
}

interface ClusterView {
  readonly own: ClusterMember;
  readonly members: readonly ClusterMember[];
  readonly isLocal: (url: string) => boolean;
}

function deriveFlags({ values }: Settings, { own, members, isLocal }: ClusterView): DerivedFlags {
  const orElse = (
    name: keyof Omit<DerivedFlags, "initial-cluster">,
    fallback: () => readonly string[],
  ): readonly string[] => (values[name].length > 0 ? values[name] : fallback());
  const advertised = orElse("advertise-client-urls", () =>
    own.clientUrls.length > 0 ? own.clientUrls : deriveClientUrls(own, members),
  );
  if (advertised.length === 0) {
    throw new StartError(
      "--join: cannot derive a client URL from the peers' URLs: set --listen-client-urls and --advertise-client-urls",
    );
  }
  const listen = orElse("listen-client-urls", () => {
    const urls = advertised.map((url) => listenUrlFor(url, isLocal));
    return [...new Set([...urls, ...urls.flatMap(loopbackFor)])];
  });
  const isSecure = listen.some((url) => url.startsWith("https:"));
  if (isSecure && values["cert-file"] === "" && !values["auto-tls"]) {
    throw new StartError(
      "--join: the peers serve clients over https: set --cert-file and --key-file too, or --listen-client-urls " +
        "and --advertise-client-urls",
    );
  }
  return {
    "initial-cluster": initialClusterOf(own, values.name, members),
    "initial-advertise-peer-urls": own.peerUrls,
    "listen-peer-urls": orElse("listen-peer-urls", () => own.peerUrls.map((url) => listenUrlFor(url, isLocal))),
    "advertise-client-urls": advertised,
    "listen-client-urls": listen,
  };
}

/** Adds a loopback URL, which local tools use by default. */
function loopbackFor(url: string): string[] {
  const { scheme, hostname, port } = Url.parse(url);
  const isCovered = ["0.0.0.0", "::", "localhost", "::1"].includes(hostname) || hostname.startsWith("127.");
  return isCovered || scheme.startsWith("unix") ? [] : [`${scheme}://127.0.0.1:${port}`];
}

/** An address is local if this process can listen on it. */
async function localUrls(urls: readonly string[], { network, resolver }: Platform): Promise<(url: string) => boolean> {
  const local = new Set<string>();
  const probe = async (hostname: string): Promise<void> => {
    try {
      for (const host of await resolver.lookupAddresses(hostname)) {
        const listener = await network.listen({ host, port: 0 }, (connection) => connection.destroy());
        await listener.close();
        local.add(hostname);
      }
    } catch {
      // The address is not local, or the name does not resolve.
    }
  };
  const hostnames = new Set(urls.map((url) => Url.parse(url).hostname).filter((name) => name !== ""));
  await Promise.all([...hostnames].map(probe));
  return (url) => local.has(Url.parse(url).hostname);
}
