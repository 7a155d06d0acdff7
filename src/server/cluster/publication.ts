/** Publishes this member's name and client URLs through Raft. Once that is applied the member serves clients. */
import { formatDuration } from "../../base/duration.ts";
import type { Membership } from "../../membership/membership.ts";
import { formatId } from "../../membership/member.ts";
import { ClusterMemberAttrSetRequest } from "../../wire/gen/membershippb/membership.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Consensus } from "../consensus/consensus.ts";
import { type MemberConfig, requestTimeoutMs } from "../contract/config.ts";
import type { MemberLifecycle } from "../contract/lifecycle.ts";
import { noCall, type ProposalCallback } from "../contract/member.ts";

export interface PublicationParts {
  readonly config: MemberConfig;
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly membership: Pick<Membership, "member">;
  readonly consensus: Pick<Consensus, "submit">;
  readonly lifecycle: MemberLifecycle;
  readonly log: Logger;
}

export class Publication {
  readonly #parts: PublicationParts;
  #onPublished: (() => void) | undefined;
  /** The membership already had these attributes when the publication began. */
  #wasPublished = false;
  #attempts = 0;

  constructor(parts: PublicationParts) {
    this.#parts = parts;
  }

  /**
   * Retries until it is applied, even during a long replay, when a client's request would be rejected.
   * @param onPublished - not called when the member stops before.
   */
  begin(onPublished: () => void): void {
    this.#onPublished = onPublished;
    this.#wasPublished = this.#isPublished();
    this.#propose();
  }

  /** The snapshot may contain the proposal, whose callback would then only report a timeout. */
  snapshotInstalled(): void {
    if (!this.#wasPublished && this.#isPublished()) this.#complete();
    else if (this.#wasPublished && this.#onPublished !== undefined) this.#propose();
  }

  #isPublished(): boolean {
    const { config, memberId, membership } = this.#parts;
    const own = membership.member(memberId);
    return own?.name === config.name && own.clientUrls.join() === config.advertiseClientUrls.join();
  }

  #propose(): void {
    const { config, memberId, consensus, lifecycle, log } = this.#parts;
    const { name, advertiseClientUrls } = config;
    const memberAttributes = { name, clientUrls: [...advertiseClientUrls] };
    const request = ClusterMemberAttrSetRequest.encode({ memberID: memberId, memberAttributes }).finish();
    const attempt = ++this.#attempts;
    const settled: ProposalCallback = (error) => {
      if (lifecycle.isStopping || this.#onPublished === undefined) return;
      if (error === undefined) return this.#complete();
      if (attempt < this.#attempts) return;
      log.warn("failed to publish local member to cluster through raft", { ...this.#fields(), error });
      // Never retry immediately: the rejection may have been synchronous and would repeat.
      lifecycle.after(config.heartbeatIntervalMs, () => this.#onPublished !== undefined && this.#propose());
    };
    consensus.submit("clusterMemberAttrSet", request, settled, noCall);
  }

  #complete(): void {
    const onPublished = this.#onPublished;
    if (onPublished === undefined) return;
    this.#onPublished = undefined;
    this.#parts.log.info("published local member to cluster through raft", this.#fields());
    onPublished();
  }

  #fields(): Record<string, string> {
    const { config, memberId, clusterId } = this.#parts;
    const { name, advertiseClientUrls } = config;
    return {
      "local-member-id": formatId(memberId),
      "local-member-attributes": `{Name:${name} ClientURLs:[${advertiseClientUrls.join(" ")}]}`,
      "cluster-id": formatId(clusterId),
      "publish-timeout": formatDuration(requestTimeoutMs(config)),
    };
  }
}
