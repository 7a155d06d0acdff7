/** npm run set-version -- X.Y.Z [--date YYYY-MM-DD]: sets the version in every file, and dates the changelog. It does not commit. */
import { writeFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { changelogPath, withRelease } from "./changelog.ts";
import { runScript } from "./command.ts";
import { currentVersion, versionEdits } from "./version.ts";

await runScript("set-version", () => {
  const { values, positionals } = parseArgs({ options: { date: { type: "string" } }, allowPositionals: true });
  if (positionals.length !== 1) throw new Error("usage: npm run set-version -- X.Y.Z [--date YYYY-MM-DD]");
  const [version] = positionals;
  if (!/^(0|[1-9]\d*)(\.(0|[1-9]\d*)){2}$/.test(version))
    throw new Error(`"${version}" is not a version of the form X.Y.Z`);
  const current = currentVersion();
  if (version.localeCompare(current, "en", { numeric: true }) <= 0)
    throw new Error(`${version} is not higher than the current version, ${current}`);
  const { date = new Date().toISOString().slice(0, 10) } = values;
  // toJSON returns null for an invalid date.
  if ((new Date(date).toJSON() as string | null)?.slice(0, 10) !== date)
    throw new Error(`"${date}" is not a date of the form YYYY-MM-DD`);

  // Every check precedes the first write.
  const edits = versionEdits(version).set(changelogPath, withRelease(version, date));
  for (const [path, text] of edits) {
    writeFileSync(path, text);
    console.log(path);
  }
});
