import { expect, test } from "vitest";
import {
  confChangeContextToJson,
  type ClusterMember,
  memberToJson,
  parseConfChangeContext,
  parseMember,
} from "./member.ts";

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, "utf8"));

const voter: ClusterMember = {
  id: 0xffff_ffff_ffff_fff1n,
  peerUrls: ["http://10.0.0.1:2380"],
  isLearner: false,
  name: "m1",
  clientUrls: ["http://10.0.0.1:2379"],
};

test("a member's JSON matches upstream etcd: IDs as bare decimals, empty fields omitted", () => {
  expect(memberToJson(voter)).toBe(
    '{"id":18446744073709551601,"peerURLs":["http://10.0.0.1:2380"],"name":"m1","clientURLs":["http://10.0.0.1:2379"]}',
  );
  const unstarted = { ...voter, id: 5n, name: "", clientUrls: [], isLearner: true };
  expect(memberToJson(unstarted)).toBe('{"id":5,"peerURLs":["http://10.0.0.1:2380"],"isLearner":true}');
});

test("the context of a promotion has the ID and no URLs", () => {
  const context = confChangeContextToJson({ member: { ...voter, name: "", clientUrls: [] }, isPromote: true });
  expect(context).toBe('{"id":18446744073709551601,"peerURLs":null,"isPromote":true}');
  expect(parseConfChangeContext(bytes(context))).toEqual({
    member: { ...voter, peerUrls: [], name: "", clientUrls: [] },
    isPromote: true,
  });
});

test("parsing preserves IDs above 2^53 and leaves digits inside strings unchanged", () => {
  const odd = { ...voter, name: 'a "quoted" 12,34: name \\', peerUrls: ["http://[::1]:2380/?a=1&b=2"] };
  expect(memberToJson(odd)).toContain("\\u0026b=2");
  expect(parseMember(bytes(memberToJson(odd)))).toEqual(odd);
});

test("malformed member JSON is rejected", () => {
  for (const text of ["", "[]", "{", '{"id":"x"}', '{"id":1,"peerURLs":{}}', '{"peerURLs":[]}']) {
    expect(() => parseMember(bytes(text)), text).toThrow(SyntaxError);
  }
});
