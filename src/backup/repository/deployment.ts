/**
 * A deployment is the machines or pods on which a cluster and its replacements run, and is recognized by their peer URLs.
 * Ancestry cannot tell a replacement from a rehearsal: both are restored from the same timeline.
 */

/** The cluster that wrote a timeline or a snapshot. */
export interface Writer {
  readonly clusterId: string;
  /** Backups of earlier releases lack them. */
  readonly peerUrls?: readonly string[] | undefined;
}

/** The peer URLs in a manifest or record; undefined if they are missing or invalid. */
export function recordedPeerUrls(value: unknown): string[] | undefined {
  return Array.isArray(value) && value.length > 0 && value.every((url) => typeof url === "string") ? value : undefined;
}

/**
 * The IDs of the clusters that share a peer URL with `clusterId`, directly or through other clusters.
 *
 * @param assumedUrls - stand in for those of a cluster that has recorded none.
 */
export function deploymentOf(
  clusterId: string,
  writers: readonly Writer[],
  assumedUrls: readonly string[],
): Set<string> {
  const urlsOf = (id: string): readonly string[] => {
    const urls = writers.flatMap((writer) => (writer.clusterId === id ? (writer.peerUrls ?? []) : []));
    return urls.length > 0 ? urls : assumedUrls;
  };
  const ids = new Set([clusterId]);
  for (const id of ids) {
    const urls = urlsOf(id);
    for (const other of writers)
      if (urlsOf(other.clusterId).some((url) => urls.includes(url))) ids.add(other.clusterId);
  }
  return ids;
}
