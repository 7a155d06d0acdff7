/** The main script of a single executable that embeds its bundle and compile cache. See deploy/make-executables.sh. */
import { getRawAsset } from "node:sea";
import { cacheHeaderBytes, compile, evaluate, type ProgramBundle } from "./compile-cache.ts";

function asset(name: string): Buffer {
  return Buffer.from(getRawAsset(name));
}

const script = compile(asset("program.cjs"), "program.cjs", asset("program.v8cache").subarray(cacheHeaderBytes));
(evaluate(script, process.execPath, (id) => process.getBuiltinModule(id)) as ProgramBundle).main();
