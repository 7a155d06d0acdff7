import { expect, test } from "vitest";
import { attributeElections } from "./elections.ts";

const line = (seconds: number, role: string, term: number): string =>
  `${JSON.stringify({ ts: new Date(seconds * 1000), msg: `8e9e05c52164694d became ${role} at term ${term}` })}\n`;
const won = (seconds: number, term: number): string => line(seconds, "candidate", term) + line(seconds, "leader", term);

test("an action accounts for split votes and one winner, but not for a second or a late election", () => {
  const logs = new Map([
    ["m0", line(11, "candidate", 3) + won(12, 4) + line(13, "pre-candidate", 4) + won(80, 6)],
    ["m1", line(11, "candidate", 3) + won(14, 5)],
  ]);
  const [kill, transfer] = [10_000, 60_000].map((atMs) => ({ atMs, description: "" }));
  expect(attributeElections(logs, [kill, transfer])).toEqual([
    { term: 3, atMs: 11_000, winner: undefined, cause: kill },
    { term: 4, atMs: 12_000, winner: "m0", cause: kill },
    { term: 5, atMs: 14_000, winner: "m1", cause: undefined },
    { term: 6, atMs: 80_000, winner: "m0", cause: undefined },
  ]);
});
