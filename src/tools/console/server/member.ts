/** One member, from the same observation as the Overview's. */
import { printableText } from "../../../base/printable-text.ts";
import { alarmsOf } from "../../diagnosis/alarms.ts";
import { certificatesOf } from "../../diagnosis/checks/certificates.ts";
import { diagnose } from "../../diagnosis/diagnose.ts";
import { clusterIdOf, nameOf, type Observation } from "../../diagnosis/observation.ts";
import { printableEndpoint } from "../../diagnosis/text.ts";
import type { MemberDetail } from "../api.ts";
import { ApiError } from "./api-error.ts";
import type { LastKnown } from "./last-known.ts";

/** @param id - or the name of a member whose ID is unknown. @throws {ApiError} if there is no such member. */
export function memberDetail(id: string, observation: Observation, lastKnown: LastKnown): MemberDetail {
  const { at, members, isComplete } = observation;
  const member = members.find((each) => (each.id || each.name) === id) ?? members.find(({ name }) => name === id);
  if (member === undefined) {
    throw isComplete
      ? new ApiError("not-found", "The cluster has no such member. It may have been removed.")
      : new ApiError("unreachable", "no member has provided the member list");
  }
  const { clientUrls = [], peerUrls, endpoint = "" } = member;
  const diagnosis = diagnose(observation, {});
  return {
    ...lastKnown.complete(diagnosis.members, at)[members.indexOf(member)],
    at,
    clusterId: clusterIdOf(observation),
    clientUrls: clientUrls.map(printableEndpoint),
    peerUrls: peerUrls.map(printableEndpoint),
    usesTls: [endpoint, ...clientUrls, ...peerUrls].some((url) => /^(https|unixs):/i.test(url)),
    certificates: certificatesOf(member)
      .map(({ use, note, subject, notAfter }) => ({
        use: printableText(note === undefined ? use : `${use} (${note})`),
        subject: printableText(subject),
        notAfter,
      }))
      .sort((a, b) => a.notAfter - b.notAfter),
    reportsCertificates: member.host !== undefined,
    alarms: alarmsIn(observation, member.id),
    findings: diagnosis.findings.filter((finding) => finding.members.includes(member.name)),
  };
}

/** Alarms are replicated, so the peers report those of a member that is down. */
function alarmsIn(observation: Observation, id: string): MemberDetail["alarms"] {
  const reported = observation.members.flatMap(alarmsOf);
  if (reported.length === 0 && observation.members.every(({ status }) => status === undefined)) return undefined;
  const distinct = new Map(reported.map((alarm) => [`${alarm.memberId} ${alarm.type}`, alarm]));
  return [...distinct.values()].map(({ type, memberId }) => ({
    type,
    member: memberId === "0" ? "none" : nameOf(memberId, observation),
    isOwn: memberId === id,
  }));
}
