/**
 * Vitest turns each export into a getter on a dictionary-mode object, and each use of an import into a call of that
 * getter, which V8 cannot inline. This plugin replaces the getters with their values once a module has been evaluated.
 */
import { join } from "node:path";
import type { Plugin } from "vitest/config";

/** These folders export no mutable binding. Module IDs have forward slashes on every platform. */
const folders = ["src/", "sim/"].map((name) => join(import.meta.dirname, "../..", name).replaceAll("\\", "/"));

/** The second loop uses the object as a prototype, which makes V8 convert it to fast properties. */
const epilogue = `
;for (const [name, value] of Object.entries(__vite_ssr_exports__)) {
  if (value !== undefined) Object.defineProperty(__vite_ssr_exports__, name, { value });
}
for (const _ in Object.create(__vite_ssr_exports__)) break;
`;

export const constantExports: Plugin = {
  name: "constant-exports",
  transform(code, id) {
    if (!id.endsWith(".ts") || !folders.some((folder) => id.startsWith(folder))) return null;
    if (/^export let /m.test(code))
      this.error("importers would not see assignments to `export let`; export a function");
    return { code: code + epilogue, map: null };
  },
};
