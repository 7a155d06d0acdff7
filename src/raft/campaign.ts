/** Elections: campaigning and handling vote requests. Mirrors `hup`, `campaign` and the vote part of `Step`. */
import { assert } from "../base/assert.ts";
import { createMessage, MessageType, NONE } from "../wire/raft/types.ts";
import type { Message } from "../wire/raft/types.ts";
import { isConfChangeEntry } from "./confchange/conf-change.ts";
import { describeMessageType, hex } from "./describe.ts";
import type { Raft } from "./raft.ts";

/** Why a campaign starts. A transfer is requested by the leader, so it skips the pre-vote phase. */
export type CampaignKind = "preElection" | "election" | "transfer";

/** The context of vote requests in a leadership transfer. Voters grant them even though a leader is active. */
export const campaignTransfer: Uint8Array = new TextEncoder().encode("CampaignTransfer");

/**
 * Campaigns, unless this node is the leader, is not promotable, has campaigns suspended (`RawNode.holdCampaigns`) or
 * has unapplied ConfChange entries.
 */
export function startCampaign(raft: Raft, kind: CampaignKind): void {
  const id = hex(raft.id);
  if (raft.role === "leader") {
    raft.logger.debug(`${id} ignoring MsgHup because already leader`);
  } else if (!raft.promotable) {
    raft.logger.warn(`${id} is unpromotable and can not campaign`);
  } else if (raft.holdsCampaigns) {
    raft.logger.info(`${id} does not campaign at term ${raft.term} while it is held back`);
  } else if (hasUnappliedConfChange(raft)) {
    raft.logger.warn(
      `${id} cannot campaign at term ${raft.term} since there are still pending configuration changes to apply`,
    );
  } else {
    raft.logger.info(`${id} is starting a new election at term ${raft.term}`);
    campaign(raft, kind);
  }
}

function hasUnappliedConfChange(raft: Raft): boolean {
  const { log } = raft;
  if (log.applied >= log.committed) return false;
  return log.some(log.applied + 1, log.committed + 1, log.applyingBytesMax, isConfChangeEntry);
}

/** Changes role and requests a vote from every voter. This node's own vote counts only once it is durable. */
export function campaign(raft: Raft, kind: CampaignKind): void {
  assert(raft.promotable, "only a promotable node campaigns");
  if (kind === "preElection") raft.becomePreCandidate();
  else raft.becomeCandidate();
  const type = kind === "preElection" ? MessageType.PreVote : MessageType.Vote;
  // A pre-vote carries the term that the real election would use.
  const term = kind === "preElection" ? raft.term + 1 : raft.term;
  const last = raft.log.lastEntryId();

  for (const id of raft.tracker.config.voters.all.ids) {
    if (id === raft.id) {
      const selfVote = createMessage(voteResponseType(type), id);
      selfVote.term = term;
      raft.send(selfVote);
      continue;
    }
    raft.logger.info(
      `${hex(raft.id)} [logterm: ${last.term}, index: ${last.index}] ` +
        `sent ${describeMessageType(type)} request to ${hex(id)} at term ${raft.term}`,
    );
    const request = createMessage(type, id);
    request.term = term;
    request.index = last.index;
    request.logTerm = last.term;
    if (kind === "transfer") request.context = campaignTransfer;
    raft.send(request);
  }
}

/**
 * Grants or rejects a vote. The candidate's log must be at least as up to date as the local log. In addition, this node
 * must have voted for the same candidate, or have no vote and no leader in this term, or the request must be a pre-vote
 * for a later term.
 *
 * Learners also vote: a promoted learner may not have applied its promotion yet, and its vote may be needed for a
 * quorum.
 */
export function handleVoteRequest(raft: Raft, message: Message): void {
  const preVote = message.type === MessageType.PreVote;
  const canVote =
    raft.vote === message.from || (raft.vote === NONE && raft.lead === NONE) || (preVote && message.term > raft.term);
  const response = createMessage(voteResponseType(message.type), message.from);
  if (!canVote || !raft.log.isUpToDate(message.logTerm, message.index)) {
    raft.logger.info(`${describeVoter(raft)} rejected ${describeRequest(message)} at term ${raft.term}`);
    response.term = raft.term;
    response.reject = true;
    raft.send(response);
    return;
  }
  const type = describeMessageType(message.type);
  raft.logger.info(
    `${describeVoter(raft)} cast ${type} for ${hex(message.from)} ` +
      `[logterm: ${message.logTerm}, index: ${message.index}] at term ${raft.term}`,
  );
  // Use the request's term: a pre-candidate asks about a later term and would ignore a response with an earlier one.
  response.term = message.term;
  raft.send(response);
  if (!preVote) {
    raft.electionElapsed = 0;
    raft.vote = message.from;
  }
}

/** `1 [logterm: 1, index: 5, vote: 2]` */
export function describeVoter(raft: Raft): string {
  const last = raft.log.lastEntryId();
  return `${hex(raft.id)} [logterm: ${last.term}, index: ${last.index}, vote: ${hex(raft.vote)}]`;
}

/** `MsgVote from 2 [logterm: 1, index: 5]` */
export function describeRequest(message: Message): string {
  return (
    `${describeMessageType(message.type)} from ${hex(message.from)} ` +
    `[logterm: ${message.logTerm}, index: ${message.index}]`
  );
}

function voteResponseType(type: MessageType): MessageType {
  return type === MessageType.Vote ? MessageType.VoteResp : MessageType.PreVoteResp;
}
