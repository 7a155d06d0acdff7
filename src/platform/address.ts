/** Where a socket is. `host` empty or `0.0.0.0`/`::` = every interface; `port` 0 = any free one. `path` = Unix socket. */
export type Address = { readonly host: string; readonly port: number } | { readonly path: string };

export function addressText(address: Address): string {
  if ("path" in address) return address.path;
  return address.host.includes(":") ? `[${address.host}]:${address.port}` : `${address.host}:${address.port}`;
}
