// npm run package [-- ARGUMENTS]: installs and builds, then writes release/. See release/package.ts.
import { build, install, run } from "./setup.ts";

install();
build();
run(process.execPath, ["scripts/release/package.ts", ...process.argv.slice(2)]);
