/** IP addresses as certificates encode them: four or sixteen bytes. */
import { formatIp, isMappedV4, parseIp as parse } from "../base/ip.ts";

/** Undefined if the text is not an IP address, or has a zone (`%eth0`). */
export function parseIp(text: string): Uint8Array | undefined {
  const ip = parse(text);
  return ip === undefined || ip.zone !== "" ? undefined : Uint8Array.from(ip.bytes);
}

/** Formats an address. An IPv4-mapped IPv6 address is formatted as IPv4. */
export function ipText(address: Uint8Array): string {
  return formatIp({ bytes: [...withoutMapping(address)], zone: "" });
}

/** Converts an IPv4-mapped address such as `::ffff:10.0.0.1` to IPv4. */
export function withoutMapping(address: Uint8Array): Uint8Array {
  return isMappedV4([...address]) ? address.subarray(12) : address;
}
