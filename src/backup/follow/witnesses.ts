/** The other voters, as the third source when the follower's member differs from its replica or from the repository. They never scan. */
import { quorumSize } from "../../base/quorum.ts";
import type { Client } from "../../client/tools/client.ts";
import type { Platform } from "../../platform/platform.ts";
import type { Member } from "../../wire/gen/etcdserverpb/rpc.ts";
import { MemberEndpoint, type MemberIdentity } from "./member-endpoint.ts";

export type Connect = (urls: readonly string[]) => Promise<Client>;

export interface Testimony<Answer> {
  /** Of the peers that gave one. */
  readonly answers: readonly Answer[];
  /** Of all voters, the follower's member included. */
  readonly quorum: number;
}

export class Witnesses {
  readonly #platform: Platform;
  readonly #connect: Connect;
  readonly #identity: MemberIdentity;
  readonly #members: () => readonly Member[];

  constructor(platform: Platform, connect: Connect, identity: MemberIdentity, members: () => readonly Member[]) {
    this.#platform = platform;
    this.#connect = connect;
    this.#identity = identity;
    this.#members = members;
  }

  /** Each peer has applied everything that was committed before the call. One that fails gives no answer. */
  async ask<Answer>(question: (peer: MemberEndpoint) => Promise<Answer | undefined>): Promise<Testimony<Answer>> {
    const { memberId, clusterId } = this.#identity;
    const voters = this.#members().filter(({ isLearner }) => !isLearner);
    const askOne = async ({ ID, clientURLs }: Member): Promise<Answer | undefined> => {
      const client = await this.#connect(clientURLs);
      try {
        const peer = new MemberEndpoint(this.#platform, client);
        const status = await peer.status();
        // Members may all advertise a loopback address.
        if (status.memberId !== ID || status.clusterId !== clusterId) return undefined;
        await peer.members(true);
        return await question(peer);
      } finally {
        client.close();
      }
    };
    const peers = voters.filter(({ ID, clientURLs }) => ID !== memberId && clientURLs.length > 0);
    const results = await Promise.allSettled(peers.map(askOne));
    const answers = results.flatMap((result) => (result.status === "fulfilled" ? (result.value ?? []) : []));
    return { answers, quorum: quorumSize(voters.length) };
  }
}
