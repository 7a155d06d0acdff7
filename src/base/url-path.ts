/** Removes empty and dot segments from a URL path, as Go's router does. A trailing slash is kept. */
export function normalizeUrlPath(path: string): string {
  const kept: string[] = [];
  const segments = path.split("/").slice(1);
  for (const segment of segments) {
    if (segment === "..") kept.pop();
    else if (segment !== "" && segment !== ".") kept.push(segment);
  }
  const last = segments[segments.length - 1];
  const isFolder = last === "" || last === "." || last === "..";
  return isFolder && kept.length > 0 ? `/${kept.join("/")}/` : `/${kept.join("/")}`;
}
