/** The files of the page. The build writes them into one JSON file next to the programs, or into the single executable. */
import { readFileSync } from "node:fs";
import { extname } from "node:path";
import { getAsset, isSea } from "node:sea";

const bundleName = "console.json";

export interface Asset {
  readonly contentType: string;
  readonly body: Uint8Array;
}

const contentTypes: Readonly<Record<string, string>> = {
  ".html": "text/html; charset=utf-8",
  ".js": "text/javascript; charset=utf-8",
  ".css": "text/css; charset=utf-8",
  ".svg": "image/svg+xml",
};

/** @returns the assets by URL path. */
export function loadAssets(): Map<string, Asset> {
  const bundle = isSea() ? getAsset(bundleName, "utf8") : readFileSync(new URL(bundleName, import.meta.url), "utf8");
  return new Map(
    Object.entries(JSON.parse(bundle) as Record<string, string>).map(([name, text]) => [
      name === "index.html" ? "/" : `/${name}`,
      { contentType: contentTypes[extname(name)], body: Buffer.from(text) },
    ]),
  );
}
