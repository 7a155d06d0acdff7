/** The methods of the Lock and Election services. */
import type { Method } from "../../src/client/methods.ts";
import * as election from "../../src/wire/gen/v3electionpb/v3election.ts";
import * as lock from "../../src/wire/gen/v3lockpb/v3lock.ts";

function method<Request, Response>(
  path: string,
  request: Method<Request, Response>["request"],
  response: Method<Request, Response>["response"],
): Method<Request, Response> {
  return { path, request, response, repeatable: false };
}

export const recipes = {
  lock: method("/v3lockpb.Lock/Lock", lock.LockRequest, lock.LockResponse),
  unlock: method("/v3lockpb.Lock/Unlock", lock.UnlockRequest, lock.UnlockResponse),
  campaign: method("/v3electionpb.Election/Campaign", election.CampaignRequest, election.CampaignResponse),
  proclaim: method("/v3electionpb.Election/Proclaim", election.ProclaimRequest, election.ProclaimResponse),
  resign: method("/v3electionpb.Election/Resign", election.ResignRequest, election.ResignResponse),
  observe: method("/v3electionpb.Election/Observe", election.LeaderRequest, election.LeaderResponse),
};
