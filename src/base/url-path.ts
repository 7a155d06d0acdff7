/** Removes empty and dot segments from a URL path, as Go's router does. A trailing slash is kept. */
export function normalizeUrlPath(path: string): string {
  const result: string[] = [];
  const segments = path.split("/").slice(1);
  for (const segment of segments) {
    if (segment === "..") result.pop();
    else if (segment !== "" && segment !== ".") result.push(segment);
  }
  const last = segments[segments.length - 1];
  const isFolder = last === "" || last === "." || last === "..";
  return isFolder && result.length > 0 ? `/${result.join("/")}/` : `/${result.join("/")}`;
}
