// @ts-check
// node scripts/cache-tool.mjs NAME COMMAND...: links node_modules/.cache/tools/NAME to what the command installs into the
// folder $TOOL_PREFIX. The command runs only if the tool cache lacks its result.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { root } from "./setup.mjs";
import { cachedTool, link } from "./tool-cache.mjs";

const [name, command, ...args] = process.argv.slice(2);
const installed = cachedTool(name, [command, ...args], (folder) => {
  const { status, error } = spawnSync(command, args, {
    stdio: "inherit",
    env: { ...process.env, TOOL_PREFIX: folder },
  });
  if (status !== 0) throw new Error(`${name} cannot be installed`, { cause: error });
});
link(installed, join(root, "node_modules", ".cache", "tools", name));
