/** Runs before every file of the `unit` suite, and fails a test that starts a process. */
import childProcess from "node:child_process";
import { syncBuiltinESMExports } from "node:module";
import { afterAll, expect } from "vitest";

const commands: string[] = [];

function forbid(command: string): never {
  commands.push(command);
  throw new Error(`a unit test started ${command}; name the file *.integration.test.ts`);
}

for (const name of ["spawn", "spawnSync", "exec", "execSync", "execFile", "execFileSync", "fork"]) {
  Object.assign(childProcess, { [name]: forbid });
}
syncBuiltinESMExports();

// The code under test may have caught the error.
afterAll(() => expect(commands, "processes started; name the file *.integration.test.ts").toEqual([]));
