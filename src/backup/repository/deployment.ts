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

/** The first URLs that fit a record. Earlier releases read at most 4 KiB of `restored-from.json`. */
export function boundedPeerUrls(urls: readonly string[]): string[] {
  let bytes = 0;
  return urls.filter((url) => (bytes += Buffer.byteLength(JSON.stringify(url))) <= 2048);
}

interface TimelineWriter extends Writer {
  readonly id: string;
  readonly parent: { readonly timeline: string; readonly peerUrls?: unknown } | null;
}

/** A timeline's URLs are in its own manifest, and in those of the timelines that were restored from it. */
export function writersOf(timelines: readonly TimelineWriter[]): Writer[] {
  return timelines.flatMap((timeline) => [
    timeline,
    ...timelines
      .filter(({ parent }) => parent?.timeline === timeline.id)
      .map(({ parent }) => ({ clusterId: timeline.clusterId, peerUrls: recordedPeerUrls(parent?.peerUrls) })),
  ]);
}

/**
 * The IDs of the clusters that share no peer URL with `clusterId`, directly or through other clusters, in the order of
 * `writers`. A cluster with unknown URLs differs from none.
 */
export function otherDeployments(clusterId: string, writers: readonly Writer[]): string[] {
  const others = new Map<string, readonly string[]>();
  for (const { clusterId: id, peerUrls } of writers)
    if (peerUrls !== undefined) others.set(id, [...(others.get(id) ?? []), ...peerUrls]);
  if (!others.has(clusterId)) return [];
  const shared = new Set(others.get(clusterId));
  for (const url of shared) {
    for (const [id, urls] of others) {
      if (!urls.includes(url)) continue;
      others.delete(id);
      for (const each of urls) shared.add(each);
    }
  }
  return [...others.keys()];
}
