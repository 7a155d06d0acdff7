// npm run bench -- [SCENARIO] [OPTIONS]: installs, builds, and runs the benchmarks.
import { build, install, run } from "./setup.ts";

install();
build();
run(process.execPath, ["bench/main.ts", ...process.argv.slice(2)]);
