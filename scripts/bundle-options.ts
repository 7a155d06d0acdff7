// The esbuild options that all bundles share, and the licences of the bundled packages.
import { readFileSync, readdirSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { type BuildOptions, type Metafile, transformSync } from "esbuild";
import { root } from "./setup.ts";

const require = createRequire(import.meta.url);

/** The password-hashing thread receives bcrypt as source text, so that a bundle needs no additional file. bcrypt.ts relies on its names. */
function bcryptText(): string {
  const source = readFileSync(require.resolve("bcryptjs"), "utf8");
  return transformSync(source, { minifyWhitespace: true, legalComments: "none" }).code;
}

/** esbuild options for a self-contained CommonJS file. */
export const bundleOptions = {
  absWorkingDir: root,
  bundle: true,
  platform: "node",
  format: "cjs",
  target: "node26",
  define: { "import.meta.url": "bundleUrl", hasS3Bundle: "true", bundledBcrypt: JSON.stringify(bcryptText()) },
  banner: { js: 'const bundleUrl = require("node:url").pathToFileURL(__filename).href;' },
  legalComments: "none",
  metafile: true,
  logLevel: "warning",
} satisfies BuildOptions;

/** The folder of the package that contains a bundled file, relative to the checkout; undefined for quorate's own files. */
function packageFolder(input: string): string | undefined {
  return /^(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+/.exec(input)?.[0];
}

/** Extracts the copyright headers from the sources of a package that has no licence file. */
function licenceComments(inputs: readonly string[]): string[] {
  const comments = inputs.flatMap((input) => {
    const start = /^(?:\s*\/\/.*\n)+|^\s*\/\*[^]*?\*\//.exec(readFileSync(join(root, input), "utf8"))?.[0] ?? "";
    return /copyright/i.test(start) ? [start.replace(/^\s*(?:\/\/|\/?\*+\/?) ?/gm, "").trim()] : [];
  });
  return [...new Set(comments)];
}

function inputsOf(metafiles: readonly Metafile[]): string[] {
  return [...new Set(metafiles.flatMap((metafile) => Object.keys(metafile.inputs)))];
}

/** The folders of the bundled packages, which are also their keys in package-lock.json. */
export function bundledFolders(metafiles: readonly Metafile[]): string[] {
  const folders = inputsOf(metafiles).map(packageFolder);
  return [...new Set(folders.filter((folder) => folder !== undefined))].toSorted();
}

/**
 * The licence of each bundled package, with its name and version.
 * @throws {Error} if a package has no licence text, because it cannot be redistributed then.
 */
export function licenceTexts(metafiles: readonly Metafile[]): string[] {
  const inputs = inputsOf(metafiles);
  return bundledFolders(metafiles).map((folder) => {
    const manifest = readFileSync(join(root, folder, "package.json"), "utf8");
    const { name, version, license } = JSON.parse(manifest) as Record<"name" | "version" | "license", string>;
    const files = readdirSync(join(root, folder)).filter((file) => /^(licen[cs]e|copying|notice)/i.test(file));
    const texts =
      files.length > 0
        ? files.map((file) => readFileSync(join(root, folder, file), "utf8").trim())
        : licenceComments(inputs.filter((input) => packageFolder(input) === folder));
    // The SDK's packages come from one repository with one licence, which a few of them omit.
    if (texts.length === 0 && name.startsWith("@aws-sdk/") && license === "Apache-2.0")
      texts.push(readFileSync(join(root, "node_modules", "@aws-sdk", "client-s3", "LICENSE"), "utf8").trim());
    if (texts.length === 0) throw new Error(`${name} ${version} (${license}) has no licence text to redistribute`);
    return `${name} ${version} (${license.replace(/^\((.*)\)$/, "$1")})\n\n${texts.join("\n\n")}\n`;
  });
}
