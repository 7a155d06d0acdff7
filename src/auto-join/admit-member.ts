/** The cluster's side of auto-join: a voter adds a waiting process as a learner, in place of the member at its URL. */
import { join } from "node:path";
import { readOrigin } from "../backup/repository/origin.ts";
import { promised } from "../base/promised.ts";
import { formatId } from "../membership/member.ts";
import type { PeerServer } from "../peer/server.ts";
import { peerClientOptions } from "../server/cluster/peer-client.ts";
import type { Admission } from "../server/contract/config.ts";
import type { Member } from "../server/contract/member.ts";
import { removeThenAdd } from "../repair/readmit.ts";
import type { BootstrapPlan } from "./bootstrap-plan.ts";
import {
  type AdmitRequest,
  admissionToJson,
  JoinClient,
  parseAdmitRequest,
  paths,
  servePost,
  serveStatus,
} from "./protocol.ts";
import { membersAt, survey } from "./survey.ts";

export function registerJoinEndpoints(
  server: PeerServer,
  member: Member,
  plan: BootstrapPlan | undefined,
  isServing: () => boolean,
): void {
  const { memberId, raft } = member;
  let isAdmitting = false;
  server.route(paths.status, (exchange) =>
    serveStatus(exchange, { state: "member", memberId, leaderId: raft.leaderId, plan }),
  );
  server.route(paths.admit, (exchange) =>
    servePost(exchange, async (fields) => {
      const request = parseAdmitRequest(fields);
      if (!isServing()) throw new Error("the cluster does not serve clients yet");
      if (isAdmitting) throw new Error("another member is being added");
      isAdmitting = true;
      try {
        const origin = await readOrigin(member.platform.disk, join(member.config.dataDir, "member"));
        return admissionToJson({ ...(await admit(member, request)), origin });
      } finally {
        isAdmitting = false;
      }
    }),
  );
}

/**
 * The process always gets a new ID, even if the member at its URL has never published: that member may have voted or
 * acknowledged entries on a volume that is now lost.
 */
async function admit(member: Member, request: AdmitRequest): Promise<Admission> {
  const { changes, membership, clusterId, platform } = member;
  const log = platform.log.withCaller("auto-join/admit-member.ts");
  await promised((done) => member.readIndex(done));
  const predecessors = membersAt(membership.members(), request.peerUrls);
  await confirmCaller(
    member,
    request,
    predecessors.flatMap(({ peerUrls }) => peerUrls),
  );
  const readmission = { members: membership.members(), predecessors, maxLearners: membership.maxLearners };
  const { id, peerUrls } = await removeThenAdd(readmission, {
    async remove({ id, name, peerUrls }) {
      if (id === member.memberId || member.isConnectedTo(id))
        throw new Error(`member ${formatId(id)} is still connected`);
      await changes.remove(id);
      const fields = { "removed-member-id": formatId(id), name, "peer-urls": peerUrls };
      log.warn("removed a member whose peer URL belongs to a process without its data", fields);
    },
    addLearner: () => changes.add(request.peerUrls, true),
  });
  log.info("added a waiting member as a learner", { "added-member-id": formatId(id), "peer-urls": peerUrls });
  return { clusterId, memberId: id, members: membership.members() };
}

/** The caller must be waiting at its URLs now, and nothing else may respond there. That also rejects a delayed request. */
async function confirmCaller({ config, platform }: Member, request: AdmitRequest, oldUrls: string[]): Promise<void> {
  const client = new JoinClient(peerClientOptions(config, platform));
  const peers = await survey(client, [...request.peerUrls, ...oldUrls]).finally(() => client.close());
  for (const peer of peers) {
    if (peer.kind === "silent") continue;
    const isCaller = peer.kind === "waiting" && peer.status.processId === request.processId;
    if (!isCaller || peer.status.state === "starting") throw new Error(`another member responds at ${peer.url}`);
  }
  if (peers.some(({ kind, url }) => kind === "waiting" && request.peerUrls.includes(url))) return;
  const errors = peers.flatMap((peer) => (peer.kind === "silent" ? `${peer.url}: ${peer.error}` : []));
  throw new Error(`the cluster cannot reach this member (${errors.join("; ")})`);
}
