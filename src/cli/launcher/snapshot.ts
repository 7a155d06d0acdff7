/**
 * Builds the startup snapshot of a single executable: the heap after loading program.cjs, with all of its functions compiled.
 * See deploy/make-executables.sh.
 *
 * Whatever a module computes while it loads is the same in every run, so it must not read the time, random numbers or the
 * process's state; test/commands/startup-snapshot.test.ts checks that. V8 draws a new hash seed at each start.
 */
import { readFileSync } from "node:fs";
import { setFlagsFromString, startupSnapshot } from "node:v8";
import { compile, evaluate, type ProgramBundle } from "./compile-cache.ts";

const bundle = "program.cjs";

function load(): ProgramBundle {
  // V8 accepts no code cache while it builds a snapshot.
  setFlagsFromString("--no-lazy");
  const script = compile(readFileSync(bundle), bundle, undefined);
  setFlagsFromString("--lazy");
  return evaluate(script, `/${bundle}`, (id) => process.getBuiltinModule(id)) as ProgramBundle;
}

startupSnapshot.setDeserializeMainFunction(load().main);
