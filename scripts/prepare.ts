// npm runs this after an install in a checkout and before it packs one (npm pack, npm install git+…). It builds the package.
import { build, hasBuildTools, install, isNpmClone, root, run } from "./setup.ts";

const { env } = process;
const isGlobal = env["npm_config_global"] === "true" || env["npm_config_location"] === "global";
const isOwnInstall =
  !isGlobal && env["npm_config_local_prefix"] === root && !["pack", "publish"].includes(env["npm_command"] ?? "");

if (hasBuildTools()) build();
else if (isGlobal && env["_PACOTE_NO_PREPARE_"] !== undefined && env["npm_config_install_links"] !== "true") {
  // npm passes --global on to the install in its temporary clone, links that clone, deletes it, and reports success.
  console.error("quorate: npm cannot install globally from a git URL; run `npm pack URL` and install that file");
  process.exit(1);
} else if (isOwnInstall) {
  console.error("quorate: not built, because the development dependencies were omitted; `npm ci` builds it");
} else {
  install();
  build();
}

// `npm pack URL` runs no postpack script, but the manifest of its temporary clone can be changed.
if (isNpmClone && env["npm_command"] === "pack") run(process.execPath, ["scripts/release/after-pack.ts", "--in-place"]);
