/** Windows cannot rename over a file that is open, but it can rename an open file away and delete it. */
import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { hasCode } from "./disk-calls.ts";

/** Not atomic: after a crash between the two renames, the old file is `<to>.replaced-*` and `to` is missing. */
export async function renameOverOpenFile(from: string, to: string, rename = fs.promises.rename): Promise<void> {
  try {
    return await rename(from, to);
  } catch (error) {
    if (!hasCode(error, "EPERM") || (await fs.promises.stat(to).catch(() => undefined))?.isFile() !== true) throw error;
  }
  const aside = `${to}.replaced-${randomBytes(4).toString("hex")}`;
  await rename(to, aside);
  try {
    await rename(from, to);
  } catch (error) {
    await rename(aside, to);
    throw error;
  }
  // The replacement has succeeded, so a leftover file must not fail it.
  await fs.promises.unlink(aside).catch(() => undefined);
}
