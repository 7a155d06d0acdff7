/**
 * Parses and formats IP addresses like Go's `net/netip`: no leading zeros (`010.0.0.1` is ambiguous), no short forms
 * (`127.1`), and an optional IPv6 zone (`fe80::1%eth0`).
 */

export interface Ip {
  /** 4 or 16 bytes. */
  readonly bytes: readonly number[];
  /** Empty if there is no zone. */
  readonly zone: string;
}

/** @returns undefined if `text` is not an IP address. */
export function parseIp(text: string): Ip | undefined {
  if (!text.includes(":")) {
    const bytes = parseV4(text);
    return bytes && { bytes, zone: "" };
  }
  const percent = text.indexOf("%");
  const bytes = parseV6(percent < 0 ? text : text.slice(0, percent));
  const zone = percent < 0 ? "" : text.slice(percent + 1);
  return bytes === undefined || (percent >= 0 && zone === "") ? undefined : { bytes, zone };
}

/** @returns 0 if `text` is not an IP address. */
export function ipVersion(text: string): 0 | 4 | 6 {
  const ip = parseIp(text);
  return ip === undefined ? 0 : ip.bytes.length === 4 ? 4 : 6;
}

/** The canonical form (RFC 5952), so equal addresses give equal strings. */
export function formatIp({ bytes, zone }: Ip): string {
  if (bytes.length === 4) return bytes.join(".");
  const suffix = zone === "" ? "" : `%${zone}`;
  if (isMappedV4(bytes)) return `::ffff:${bytes.slice(12).join(".")}${suffix}`;
  const groups: string[] = [];
  for (let index = 0; index < 16; index += 2) groups.push(((bytes[index] << 8) | bytes[index + 1]).toString(16));
  // The first of the longest runs of at least two zeros becomes `::`.
  const zeros = groups.map((_, start) => {
    let end = start;
    while (groups[end] === "0") end++;
    return end - start;
  });
  const longest = Math.max(...zeros);
  if (longest < 2) return groups.join(":") + suffix;
  const start = zeros.indexOf(longest);
  return `${groups.slice(0, start).join(":")}::${groups.slice(start + longest).join(":")}${suffix}`;
}

/** Normalizes `0::1` to `::1` and `::ffff:10.0.0.1` to `10.0.0.1`. Host names are returned unchanged. */
export function normalizeAddress(text: string): string {
  const ip = parseIp(text);
  if (ip === undefined) return text;
  return formatIp(isMappedV4(ip.bytes) ? { bytes: ip.bytes.slice(12), zone: "" } : ip);
}

/** Whether this is an IPv4-mapped IPv6 address (`::ffff:10.0.0.1`), as a dual-stack socket reports it. */
export function isMappedV4(bytes: readonly number[]): boolean {
  return (
    bytes.length === 16 && bytes.slice(0, 10).every((byte) => byte === 0) && bytes[10] === 255 && bytes[11] === 255
  );
}

function parseV4(text: string): number[] | undefined {
  const parts = text.split(".");
  const isIp = parts.length === 4 && parts.every((part) => /^(0|[1-9]\d{0,2})$/.test(part) && Number(part) <= 255);
  return isIp ? parts.map(Number) : undefined;
}

function parseV6(text: string): number[] | undefined {
  const halves = text.split("::");
  if (halves.length > 2) return undefined;
  const head = parseGroups(halves[0], halves.length === 1);
  const tail = halves.length === 1 ? [] : parseGroups(halves[1], true);
  if (head === undefined || tail === undefined) return undefined;
  const missing = 16 - head.length - tail.length;
  if (halves.length === 1) return missing === 0 ? head : undefined;
  // `::` replaces at least one group.
  return missing < 2 ? undefined : [...head, ...Array.from({ length: missing }, () => 0), ...tail];
}

/** @param isLast - the last group may be an IPv4 address. */
function parseGroups(text: string, isLast: boolean): number[] | undefined {
  if (text === "") return [];
  const bytes: number[] = [];
  const groups = text.split(":");
  for (const [index, group] of groups.entries()) {
    if (/^[0-9a-fA-F]{1,4}$/.test(group)) {
      const value = Number.parseInt(group, 16);
      bytes.push(value >> 8, value & 255);
      continue;
    }
    const v4 = isLast && index === groups.length - 1 ? parseV4(group) : undefined;
    if (v4 === undefined) return undefined;
    bytes.push(...v4);
  }
  return bytes;
}
