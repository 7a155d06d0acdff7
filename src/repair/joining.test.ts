import { expect, test } from "vitest";
import type { ClusterMember } from "../membership/member.ts";
import { deriveClientUrls, initialClusterOf, listenUrlFor } from "./joining.ts";

function member(id: bigint, name: string, peer: string, client?: string): ClusterMember {
  return { id, name, peerUrls: [peer], clientUrls: client === undefined ? [] : [client], isLearner: false };
}

const own = member(4n, "", "https://10.0.0.4:2380");

test("a new member's client URLs are derived from its peers' URLs", () => {
  const other = member(1n, "m1", "https://10.0.0.1:2380", "https://10.0.0.1:2379");
  expect(deriveClientUrls(own, [other, own])).toEqual(["https://10.0.0.4:2379"]);
  // Members on one machine use different ports.
  const colocated = member(4n, "", "http://127.0.0.1:22380");
  const neighbor = member(1n, "m1", "http://127.0.0.1:12380", "http://127.0.0.1:12379");
  expect(deriveClientUrls(colocated, [neighbor])).toEqual(["http://127.0.0.1:22379"]);
  expect(deriveClientUrls({ ...colocated, peerUrls: ["http://127.0.0.1:12380"] }, [neighbor])).toEqual([]);
  expect(deriveClientUrls(own, [member(1n, "", "https://10.0.0.1:2380")])).toEqual([]);
  expect(deriveClientUrls(member(5n, "", "https://[fd00::5]:2380"), [other])).toEqual(["https://[fd00::5]:2379"]);
});

test("members with an empty or duplicate name are listed by their ID", () => {
  const members = [
    member(0xan, "default", "http://a:2380"),
    member(0xbn, "default", "http://b:2380"),
    member(0xcn, "m4", "http://c:2380"),
    member(0xdn, "m1", "http://d:2380"),
    own,
  ];
  expect(initialClusterOf(own, "m4", members)).toBe(
    "a=http://a:2380,b=http://b:2380,c=http://c:2380,m1=http://d:2380,m4=https://10.0.0.4:2380",
  );
});

test("a member listens on its address, or on all addresses if that is a host name or not local", () => {
  const isLocal = (url: string): boolean => !url.includes("192.0.2.1");
  expect(listenUrlFor("https://10.0.0.4:2380", isLocal)).toBe("https://10.0.0.4:2380");
  expect(listenUrlFor("https://m4.example.com:2380", isLocal)).toBe("https://0.0.0.0:2380");
  expect(listenUrlFor("https://192.0.2.1:2380", isLocal)).toBe("https://0.0.0.0:2380");
  expect(listenUrlFor("https://[fd00::5]:2380", isLocal)).toBe("https://[fd00::5]:2380");
  expect(listenUrlFor("https://[fd00::5]:2380", () => false)).toBe("https://[::]:2380");
});
