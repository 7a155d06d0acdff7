/** One line of JSON with the field names of Go's client types. */
import type { MemberListResponse } from "../../../wire/gen/etcdserverpb/rpc.ts";
import { goJsonString, writeGoJson } from "../../shared/go-json.ts";
import { hex } from "../../shared/go-number.ts";
import type { ResponseKind, Responses } from "../responses.ts";
import { jsonShapes, newWatchShape, wrapOperations } from "./json-shapes.ts";
import type { PrinterOutput } from "./output.ts";

/** Short strings are concatenated up to this length before they are written. */
const batchLength = 16 * 1024;

export function printJson<Kind extends ResponseKind>(
  kind: Kind,
  result: Responses[Kind],
  out: PrinterOutput,
  usesV37Style = false,
): void {
  const { response } = result;
  if (kind === "memberList" && out.hex) return out.line(hexMemberList(response as MemberListResponse));
  const shape = kind === "watch" && usesV37Style ? newWatchShape : jsonShapes[kind];
  let batch = "";
  writeGoJson("responses" in response ? wrapOperations(response) : response, shape, (text) => {
    batch += text;
    if (batch.length < batchLength) return;
    out.text(batch);
    batch = "";
  });
  out.line(batch);
}

/** `member list --hex` has its own layout: IDs as hexadecimal strings, no learner flag, and no omitted zero values. */
function hexMemberList({ header, members }: MemberListResponse): string {
  const head = `"cluster_id":"${hex(header?.clusterId ?? 0n)}","member_id":"${hex(header?.memberId ?? 0n)}"`;
  const list = members.map((member) => {
    const urls = `"peerURLs":${urlList(member.peerURLs)},"clientURLs":${urlList(member.clientURLs)}`;
    return `{"ID":"${hex(member.ID)}","name":"${member.name}",${urls}}`;
  });
  const tail = list.length === 0 ? "" : `,"members":[${list.join(",")}]`;
  return `{"header":{${head},"raft_term":${header?.raftTerm ?? 0n}}${tail}}`;
}

function urlList(urls: readonly string[]): string {
  return urls.length === 0 ? "null" : `[${urls.map((url) => goJsonString(url)).join(",")}]`;
}
