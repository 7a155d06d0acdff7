/**
 * Applies entries about members and versions. They bypass the checks for client requests, so no alarm blocks them.
 * Members of etcd 3.5 write two of them as v2 store PUT requests. Source: etcd server/etcdserver/apply/apply.go
 * (`applierMembership`) and server/etcdserver/apply_v2.go.
 */
import { InvariantError } from "../../base/assert.ts";
import { asObject, asString, asStrings, parseJson } from "../../membership/json.ts";
import { formatId, parseId } from "../../membership/member.ts";
import type { Membership } from "../../membership/membership.ts";
import {
  compareVersions,
  formatMinor,
  formatVersion,
  isOlderMinor,
  newestVersion,
  parseVersion,
  type Version,
} from "../../membership/version.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Request as OldRequest } from "../../wire/gen/etcdserverpb/etcdserver.ts";
import { StartError } from "../contract/start-error.ts";
import { createsV2Key } from "./v2-request.ts";

const ATTRIBUTES_PATH = /^\/0\/members\/([0-9a-fA-F]{1,16})\/attributes$/;
const VERSION_PATH = "/0/version";

export interface MembershipApplierParts {
  readonly membership: Membership;
  readonly log: Logger;
  /** Called after a downgrade. A snapshot must be saved soon, so that the older version need not read newer entries. */
  readonly snapshotter: { force(): void };
  /** A v2 key is dropped instead of stopping the member. The replicated state never holds one in either case. */
  readonly discardsV2Keys: boolean;
}

export class MembershipApplier {
  readonly #membership: Membership;
  readonly #log: Logger;
  readonly #snapshotter: MembershipApplierParts["snapshotter"];
  readonly #discardsV2Keys: boolean;

  constructor(parts: MembershipApplierParts) {
    this.#membership = parts.membership;
    this.#log = parts.log;
    this.#snapshotter = parts.snapshotter;
    this.#discardsV2Keys = parts.discardsV2Keys;
  }

  /** @throws {StartError} if the cluster version is newer than this server's version. */
  setClusterVersion(text: string): void {
    const version = parseVersion(text);
    if (version === undefined) throw new InvariantError("an entry in the log sets an invalid cluster version");
    rejectNewerCluster(version);
    const before = this.#membership.clusterVersion;
    this.#membership.setClusterVersion(version);
    if (before === undefined) {
      this.#log.info("set initial cluster version", { "cluster-version": formatMinor(version) });
    } else {
      this.#log.info("updated cluster version", { from: formatMinor(before), to: formatMinor(version) });
    }
    this.#log.info("enabled capabilities for version", { "cluster-version": formatMinor(version) });
    if (before !== undefined && compareVersions(version, before) < 0) {
      this.#log.info("Cluster version downgrade detected, forcing snapshot", {
        "prev-cluster-version": formatVersion(before),
        "new-cluster-version": formatVersion(version),
      });
      this.#snapshotter.force();
    }
  }

  setAttributes(id: bigint, attributes: { readonly name: string; readonly clientUrls: readonly string[] }): void {
    if (this.#membership.setAttributes(id, attributes)) return;
    if (!this.#membership.isRemoved(id)) throw new InvariantError("an entry in the log describes an unknown member");
    this.#log.warn("skipped attributes update of removed member", { "updated-peer-id": formatId(id) });
  }

  setDowngrade(enabled: boolean, target: string): void {
    this.#membership.setDowngrade({ enabled, targetVersion: enabled ? target : "" });
  }

  /**
   * Applies the two requests that etcd 3.5 still writes in the v2 format, and ignores those that change nothing.
   *
   * @throws {StartError} if a v2 client has created a key, which this member would lose.
   */
  applyV2(request: OldRequest): void {
    if (!createsV2Key(request)) return;
    const attributes = ATTRIBUTES_PATH.exec(request.Path);
    if (request.Method !== "PUT" || (attributes === null && request.Path !== VERSION_PATH)) {
      if (this.#discardsV2Keys) return this.#log.warn("discarding a v2 API write", { key: request.Path });
      throw new StartError(
        `detected disallowed v2 WAL for stage --v2-deprecation=write-only: the WAL holds a ${request.Method} of ` +
          `${request.Path}, written with the v2 API; delete the v2 keys with etcd 3.5 and let it take a snapshot ` +
          "(start it with --snapshot-count=1 and write a key), or discard them with --v2-deprecation=write-only-skip-check",
      );
    }
    if (attributes === null) return this.setClusterVersion(request.Val);
    const fields = asObject(parseJson(request.Val));
    const clientUrls = asStrings(fields["clientURLs"]);
    this.setAttributes(parseId(attributes[1]), { name: asString(fields["name"]), clientUrls });
  }
}

/** @throws {StartError} if this server is older than the cluster version. */
export function rejectNewerCluster(clusterVersion: Version): void {
  if (!isOlderMinor(newestVersion, clusterVersion)) return;
  throw new StartError(
    "invalid downgrade; server version is lower than determined cluster version: the server is " +
      `${formatVersion(newestVersion)}, the cluster ${formatVersion(clusterVersion)}; start the version that wrote the data`,
  );
}
