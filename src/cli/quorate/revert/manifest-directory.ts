/** The private files of the requests to the API server, and the kubectl commands that send them. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { messageOf } from "../../../base/errors.ts";
import { shellQuote } from "../../../base/shell-quote.ts";
import type { ApiRequest } from "../../../tools/changes/api-request.ts";
import type { Step } from "../../../tools/changes/revert-plan.ts";
import { jsonText } from "../../../tools/kubernetes/json.ts";

export interface Manifests {
  /** Undefined without requests. */
  readonly directory: string | undefined;
  readonly commands: readonly string[];
}

const nameCharactersMax = 100;

/** It is removed on disposal, unless all files were written. */
export class ManifestDirectory implements Disposable {
  readonly #path: string | undefined;
  #isKept = false;

  /** Creates the directory if a step needs it, so that a failure precedes the first write to etcd. */
  constructor(steps: readonly Step[]) {
    if (!steps.some(({ action }) => action === "replace" || action === "remove")) return;
    try {
      this.#path = mkdtempSync(resolve(tmpdir(), "quorate-revert-"));
    } catch (cause) {
      throw new Error(`${messageOf(cause)}; set TMPDIR to a writable directory for the manifests`, { cause });
    }
  }

  write(requests: Iterable<ApiRequest>): Manifests {
    // An object is deleted after the objects that referred to it have their earlier content.
    const ordered = [...requests].sort((a, b) => Number(a.verb === "delete") - Number(b.verb === "delete"));
    const directory = ordered.length > 0 ? this.#path : undefined;
    if (directory === undefined) return { directory, commands: [] };
    const commands = ordered.map(({ verb, path, body }, at) => {
      const name = path
        .replace(/\?.*/, "")
        .split("/")
        .slice(-2)
        .join("-")
        .replaceAll(/[^\w.-]/g, "_");
      const file = join(directory, `${at + 1}-${verb}-${name.slice(0, nameCharactersMax)}.json`);
      writeFileSync(file, `${jsonText(body, 2)}\n`, { mode: 0o600, flag: "wx" });
      // The response is the object, which may be a Secret.
      return `kubectl ${verb} --raw ${shellQuote(path)} -f ${shellQuote(file)} >/dev/null`;
    });
    this.#isKept = true;
    return { directory, commands };
  }

  [Symbol.dispose](): void {
    if (this.#path !== undefined && !this.#isKept) rmSync(this.#path, { recursive: true, force: true });
  }
}
