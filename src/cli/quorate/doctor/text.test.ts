import { expect, test } from "vitest";
import type { Diagnosis, Finding, MemberSummary, Step } from "../../../tools/diagnosis/types.ts";
import { diagnosisText } from "./text.ts";

const empty: Diagnosis = {
  at: 0,
  clusterId: "1",
  hasQuorum: true,
  members: [],
  findings: [],
  backups: [],
  limitations: [],
  comparedRevision: undefined,
};

function finding(check: Finding["check"], host: string): Finding {
  const step: Step = { action: "Start it.", risk: "low", consequence: "It runs.", host, commands: [] };
  return {
    check,
    severity: "warning",
    summary: `${host} is down`,
    members: [],
    evidence: [],
    advice: "",
    steps: [step],
    commands: [],
  };
}

test("a remedy that two findings share is printed once", () => {
  const findings = [finding("quorum", "m2"), finding("unreachable-member", "m2"), finding("unreachable-member", "m3")];
  const lines = diagnosisText({ ...empty, findings }).match(/On m\d|Follow .*/g);
  expect(lines).toEqual(["On m2", 'Follow the steps under "m2 is down".', "On m3"]);
});

test("the table shows which members run quorate", () => {
  const common = { role: "follower", isReachable: true, version: "3.6.5" };
  const members = [
    { ...common, name: "m1", product: "quorate", quorateVersion: "0.5.0" },
    { ...common, name: "m2", product: "etcd" },
  ] as MemberSummary[];
  expect(diagnosisText({ ...empty, members })).toMatch(/PROGRAM.*\nm1 .* quorate 0\.5\.0 .*\nm2 .* etcd /);
});
