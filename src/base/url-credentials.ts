/** Removes credentials from a URL that may be invalid. A URL with a host and a port keeps them, wherever its `@` is. */
export function withoutCredentials(url: string): string {
  if (!url.includes("@")) return url;
  const parts = /^([^/?#@]*\/\/)(?:[^/?#]*@)?([^/?#@]+:\d+)(?=[/?#]|$)/.exec(url);
  return parts === null ? url.slice(url.lastIndexOf("@") + 1) : parts[1] + parts[2];
}
