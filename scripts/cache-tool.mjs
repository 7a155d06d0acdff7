// @ts-check
// node scripts/cache-tool.mjs NAME COMMAND...: links node_modules/.cache/tools/NAME to what the command installs into the
// folder $TOOL_PREFIX. The command runs only if the tool cache lacks its result. This file is JavaScript because .ci/run
// installs Node.js 26 with it, on an older version.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { cachedTool, link } from "./tool-cache.mjs";

const [name, command, ...args] = process.argv.slice(2);
const installed = cachedTool(name, [command, ...args], (folder) => {
  const { status, error } = spawnSync(command, args, {
    stdio: "inherit",
    env: { ...process.env, TOOL_PREFIX: folder },
  });
  if (status !== 0) throw new Error(`${name} cannot be installed`, { cause: error });
});
link(installed, join(import.meta.dirname, "..", "node_modules", ".cache", "tools", name));
