/** What the members that back up one cluster know about each other. */
import type { Segment } from "../repository/keys.ts";
import type { Origin } from "../repository/origin.ts";

/** The continuous backups of the other members. IDs are in hex. */
export interface Peers {
  /** Where the cluster's data came from. */
  origin(): Promise<Origin>;
  reportOf(id: string): Promise<PeerReport>;
  poll(): Promise<Map<string, PeerReport>>;
  close?(): void;
}

/** The state of a member that has a timeline. */
export interface BackupReport {
  readonly timeline: string;
  /** The last segment that it knows to be in the repository. */
  readonly head: Segment;
  readonly isUploader: boolean;
  /** @see TimelineState.version */
  readonly version: string;
}

/** `absent`: the member lacks the endpoint. `silent`: it did not respond, or has no timeline. */
export type PeerReport = BackupReport | "absent" | "silent";

/** Compares two hexadecimal member IDs. */
export function isLower(id: string, other: string): boolean {
  return BigInt(`0x${id}`) < BigInt(`0x${other}`);
}

/** The member with the lowest ID among those that claim the role. */
export function uploaderIn(reports: ReadonlyMap<string, PeerReport>): { id: string; report: BackupReport } | undefined {
  const claims = [...reports].flatMap(([id, report]) =>
    typeof report !== "string" && report.isUploader ? { id, report } : [],
  );
  return claims.sort((a, b) => (isLower(a.id, b.id) ? -1 : 1))[0];
}
