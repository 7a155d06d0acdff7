/**
 * A TCP address or Unix socket path. An empty `host`, `0.0.0.0` or `::` means all interfaces; port 0 means any free
 * port.
 */
export type Address = { readonly host: string; readonly port: number } | { readonly path: string };

export function addressText(address: Address): string {
  if ("path" in address) return address.path;
  return address.host.includes(":") ? `[${address.host}]:${address.port}` : `${address.host}:${address.port}`;
}
