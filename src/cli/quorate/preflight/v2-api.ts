/** Warns about an etcd 3.5 member with `--enable-v2`. The request is a local read, so it adds no entry to the Raft log. */
import type { Context } from "../../etcdctl/connect.ts";
import { httpGetter } from "../endpoint-http.ts";
import type { Finding } from "./finding.ts";

/** A key that is not expected to exist. Every response of the v2 API has this header, even an error. */
const probePath = "/v2/keys/quorate-preflight";
const v2Header = "x-etcd-cluster-id";

/** @param version - the member's etcd version. */
export async function checkV2Api(context: Context, endpoint: string, version: string): Promise<Finding[]> {
  if (!/^3\.[0-5]\./.test(version)) return [];
  const advice = "a v2 write stops every quorate member; restart it without --enable-v2 before you switch a member";
  try {
    const { head } = await httpGetter(context)(endpoint, probePath);
    return head.fields.get(v2Header) === undefined
      ? []
      : [{ verdict: "warn", text: `${endpoint} serves the v2 API: ${advice}` }];
  } catch {
    // For example, --listen-client-http-urls has moved HTTP to another port.
    return [
      { verdict: "warn", text: `cannot check over HTTP whether ${endpoint} serves the v2 API; if so, ${advice}` },
    ];
  }
}
