/** The parsed contents of a small system file, reread when it changes. */
import { readFile } from "node:fs/promises";
import { FileLane } from "./file-lane.ts";
import { ReloadedFiles } from "./reloaded-files.ts";

const lane = new FileLane();

/** @param parse - receives an empty string if the file is missing or unreadable. */
export function parsedFile<T>(path: string, parse: (text: string) => T): ReloadedFiles<T> {
  return new ReloadedFiles(lane, [path], async (stats) => {
    // Reading a pipe or device might never finish.
    const isFile = stats.get(path)?.isFile() === true;
    return parse(isFile ? await lane.run(() => readFile(path, "utf8")).catch(() => "") : "");
  });
}
