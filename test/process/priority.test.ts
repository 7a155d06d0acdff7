/**
 * The event loop thread raises its scheduling priority where the system allows it, unless the operator has set a nice
 * value.
 */
import { getPriority, setPriority } from "node:os";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { afterAll, afterEach, expect, test } from "vitest";
import { program, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";

const folder = temporaryFolder();
let server: ServerProcess | undefined;

afterEach(() => server?.kill());
afterAll(() => removeFolder(folder));

/** The nice value of each thread of a process, by thread ID. */
function prioritiesOf(pid: number): Map<number, number> {
  const nice = (id: string): number =>
    Number(readFileSync(`/proc/${pid}/task/${id}/stat`, "latin1").split(") ")[1].split(" ")[16]);
  return new Map(readdirSync(`/proc/${pid}/task`).map((id) => [Number(id), nice(id)]));
}

function canRaisePriority(): boolean {
  if (getPriority() !== 0) return false;
  try {
    setPriority(-10);
    setPriority(0);
    return true;
  } catch {
    return false;
  }
}

test.runIf(process.platform === "linux")(
  "the event loop thread gets a higher priority if permitted, and other threads keep theirs",
  async () => {
    const expected = canRaisePriority() ? -10 : getPriority();
    server = await ServerProcess.start({ dataDir: `${folder}/first` });
    const priorities = prioritiesOf(server.pid);
    expect(priorities.get(server.pid)).toBe(expected);
    expect([...priorities.values()]).toContain(getPriority());
  },
);

test.runIf(process.platform === "linux")("a member started with `nice` keeps that value on all threads", async () => {
  const command = `${folder}/etcd`;
  writeFileSync(command, `#!/bin/sh\nexec nice -n 5 ${program("etcd")} "$@"\n`, { mode: 0o755 });
  server = await ServerProcess.start({ command, dataDir: `${folder}/last` });
  expect(new Set(prioritiesOf(server.pid).values())).toEqual(new Set([getPriority() + 5]));
});
