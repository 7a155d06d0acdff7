import { expect, test } from "vitest";
import { call, ServiceMember } from "../../../../test/support/service-member.ts";
import {
  CampaignRequest,
  CampaignResponse,
  ProclaimRequest,
  ProclaimResponse,
  ResignRequest,
  ResignResponse,
} from "../../../wire/gen/v3electionpb/v3election.ts";

const campaign = {
  path: "/v3electionpb.Election/Campaign",
  request: CampaignRequest,
  response: CampaignResponse,
  repeatable: false,
};
const proclaim = {
  path: "/v3electionpb.Election/Proclaim",
  request: ProclaimRequest,
  response: ProclaimResponse,
  repeatable: false,
};
const resign = {
  path: "/v3electionpb.Election/Resign",
  request: ResignRequest,
  response: ResignResponse,
  repeatable: false,
};

test.each([2n ** 56n, 2n ** 63n - 1n, -(2n ** 63n)])(
  "a leader key with the out-of-range revision %s does not match the leader",
  async (rev) => {
    const running = await ServiceMember.start();
    const { client } = running.connect();
    const leader = { name: Buffer.from("e"), key: Buffer.from("e/1"), rev, lease: 0n };
    await expect(running.run(call(client, proclaim, { leader }))).rejects.toThrow("not leader");
    expect((await running.run(call(client, resign, { leader }))).header?.revision).toBe(1n);
  },
);

test("a leader key without a key is rejected, so the empty key is never written", async () => {
  const running = await ServiceMember.start();
  const { client } = running.connect();
  const leader = { name: Buffer.from("e") };
  await expect(running.run(call(client, proclaim, { leader }))).rejects.toThrow("key is not provided");
  await expect(running.run(call(client, resign, { leader }))).rejects.toThrow("key is not provided");
});

test("a campaign returns the name of its own request", async () => {
  const running = await ServiceMember.start();
  const { client } = running.connect();
  const { leader } = await running.run(call(client, campaign, { name: Buffer.from("election") }));
  expect(Buffer.from(leader?.name ?? []).toString()).toBe("election");
});
