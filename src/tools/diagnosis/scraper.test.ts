import { expect, test } from "vitest";
import type { HttpResponse } from "../../http1/fetch.ts";
import type { ClusterAccess } from "./connections.ts";
import { Scraper } from "./scraper.ts";
import type { SurveyedMember } from "./survey.ts";

test("samples of a member are compared whichever of its URLs responded", async () => {
  let seconds = 0;
  const metrics = (): string =>
    `etcd_server_has_leader 1\netcd_network_client_grpc_sent_bytes_total ${100 * seconds}\n`;
  const scraper = new Scraper({
    clock: { now: () => seconds * 1000, monotonic: () => seconds * 1000 },
    httpGet: async (_endpoint: string, _path: string) =>
      ({ head: { status: 200, fields: new Map() }, body: Buffer.from(metrics()) }) as unknown as HttpResponse,
  } as ClusterAccess);
  const member = (id: string, endpoint: string): SurveyedMember => ({
    id,
    name: id,
    endpoint,
    peerUrls: [],
    isLearner: false,
    status: undefined,
    error: undefined,
  });
  await scraper.scrape(member("a1", "127.0.0.1:2379"));
  seconds = 2;
  await scraper.scrape(member("a1", "http://localhost:2379"));
  expect(scraper.increase(member("a1", "http://localhost:2379"), 60)).toMatchObject({ seconds: 2, sentBytes: 200 });
  expect(scraper.increase(member("b2", "127.0.0.1:2379"), 60)).toBeUndefined();
});
