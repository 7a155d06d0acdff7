/**
 * Advice for the operator when a member does not start. Upstream's error texts name the problem but not the remedy;
 * quorate's own errors already include the remedy.
 */

const advices: readonly (readonly [reason: RegExp, advice: string])[] = [
  [
    /^couldn't find local name /,
    "set --name to one of the names in --initial-cluster, or add this member to that list; the list must be " +
      "the same on all initial members",
  ],
  [
    /^--initial-cluster has .* but missing from|^--initial-advertise-peer-urls has .* but missing from|^failed to resolve .* to match/,
    "set --initial-advertise-peer-urls to the URLs that --initial-cluster lists for this --name",
  ],
  [/ has duplicate url$/, "give each member in --initial-cluster a unique peer URL"],
  [
    /^cannot fetch cluster info from peer urls/,
    "a joining member contacts its peers first: start a member listed in --initial-cluster, or fix the " +
      "problems in the warnings above; for a new cluster use --initial-cluster-state new",
  ],
  [
    /member count is unequal|^error validating peerURLs /,
    "set --initial-cluster to the list that `etcdctl member add` printed; the member must be added before it starts",
  ],
  [
    /^incompatible with current running cluster$/,
    "start the version that the cluster runs, or the next one; this error also occurs if no peer reports its version",
  ],
  [
    /bind: address already in use$/,
    "stop the process that uses the port, or choose another port in the --listen- flags",
  ],
  [
    /bind: cannot assign requested address$/,
    "this machine has no such address: use a local address, or 0.0.0.0 for all, in the --listen- flags",
  ],
  [/bind: permission denied$/, "ports below 1024 need the capability CAP_NET_BIND_SERVICE; choose a higher one"],
  [
    /must be provided for client url|KeyFile and CertFile are not presented|must be provided for metrics secure url/,
    "an https URL needs a certificate: specify the certificate and key files, or use --auto-tls " +
      "(--peer-auto-tls for peer URLs)",
  ],
  [
    /^cannot access (?:data|member|snapshot|WAL) directory/,
    "create the directory on a writable file system, owned by the user that etcd runs as",
  ],
  [
    / found data inconsistency with peers$/,
    "the data of this member differs from that of its peers, and no majority agrees: compare `etcdctl " +
      "endpoint hashkv --cluster`, and replace the member whose data is wrong (`quorate member replace`)",
  ],
  [
    /^error querying DNS SRV records|: error querying DNS SRV records/,
    "publish the SRV records, or use --initial-cluster",
  ],
];

/** @param reason - the start error's message. @returns undefined if it needs no advice. */
export function adviceOnStart(reason: string): string | undefined {
  return advices.find(([pattern]) => pattern.test(reason))?.[1];
}
