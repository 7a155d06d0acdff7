// npm test, npm run test:NAME [-- VITEST ARGUMENTS]: installs, builds and runs one project of vitest.config.ts.
import { join } from "node:path";
import { build, install, root, run } from "./setup.mjs";

const [name, ...rest] = process.argv.slice(2);
install();
build();
const vitest = join(root, "node_modules", "vitest", "vitest.mjs");
run(process.execPath, [vitest, "run", "--project", name, ...rest]);
