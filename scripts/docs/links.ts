/** Finds references in Markdown pages to files and headings that do not exist. External URLs are not checked. */
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { anchorOf } from "./markdown.ts";

/** An inline link or image, or the definition of a reference link. */
const linkPattern = /\]\(<?([^\s)>]+)>?(?:\s+"[^"]*")?\)|^\[[^\]]+\]:\s+(\S+)/g;
/** A code span that is a path from the root of the repository. */
const pathPattern = /`((?:src|test|sim|bench|scripts|docs|deploy|\.ci)\/[\w./-]*)`/g;

/** @param pages - paths relative to `root`. */
export function brokenLinks(root: string, pages: readonly string[]): string[] {
  return pages.flatMap((page) =>
    proseLines(join(root, page)).flatMap((line, index) => {
      const links = [...line.replace(/`[^`]*`/g, "").matchAll(linkPattern)].map((match) => match[1] ?? match[2]);
      const paths = [...line.matchAll(pathPattern)].map((match) => match[1]);
      const broken = [
        ...links.filter((link) => !resolves(join(root, page), link)),
        ...paths.filter((path) => !existsSync(join(root, path))),
      ];
      return broken.map((target) => `${page}:${index + 1}: ${target} does not exist`);
    }),
  );
}

export function resolves(page: string, link: string): boolean {
  if (/^[a-z][a-z+.-]*:/i.test(link)) return true;
  const [path, anchor] = link.split("#").map(decodeURIComponent);
  const target = path === "" ? page : join(dirname(page), path);
  if (!existsSync(target)) return false;
  return anchor === undefined || !target.endsWith(".md") || anchorsOf(target).has(anchor);
}

function anchorsOf(page: string): Set<string> {
  const anchors = new Set<string>();
  for (const line of proseLines(page)) {
    const heading = /^#{1,6} +(.*\S)/.exec(line)?.[1];
    if (heading === undefined) continue;
    // GitHub numbers repeated headings.
    let anchor = anchorOf(heading);
    for (let count = 1; anchors.has(anchor); count++) anchor = `${anchorOf(heading)}-${count}`;
    anchors.add(anchor);
  }
  return anchors;
}

/** The lines of a page, with fenced code blocks replaced by empty lines. */
function proseLines(page: string): string[] {
  const text = readFileSync(page, "utf8");
  return text.replace(/^ *(`{3,})[^]*?^ *\1/gm, (block) => block.replace(/.+/g, "")).split(/\r?\n/);
}
