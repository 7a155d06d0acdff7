// npm test, npm run test:NAME [-- VITEST ARGUMENTS]: installs, builds and runs the given comma-separated projects of vitest.config.ts.
import { join } from "node:path";
import { build, install, root, run } from "./setup.mjs";

const [projects, ...rest] = process.argv.slice(2);
install();
build();
const vitest = join(root, "node_modules", "vitest", "vitest.mjs");
run(process.execPath, [vitest, "run", ...projects.split(",").map((name) => `--project=${name}`), ...rest]);
