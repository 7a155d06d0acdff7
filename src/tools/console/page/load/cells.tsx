/** Clients and prefixes in the tables of the Load screen. */
import type { ClientIdentity, KeyPrefix } from "../../../diagnosis/types.ts";
import { prefixLink } from "../route.ts";

export function ClientName({ client }: { client: ClientIdentity | undefined }) {
  if (client === undefined) return <span class="muted">All clients</span>;
  const [name = "Unknown", ...details] = [client.user, client.address, client.userAgent].filter((part) => part !== "");
  return (
    <span title={[name, ...details].join(" · ")}>
      <bdi>{name}</bdi> <bdi class="muted">{details.join(" · ")}</bdi>
    </span>
  );
}

export function PrefixName({ prefix, absent }: { prefix: KeyPrefix | undefined; absent: string }) {
  if (prefix === undefined) return <span class="muted">{absent}</span>;
  return (
    <a class="mono" href={linkOf(prefix)} title={prefix.text}>
      {prefix.base64 === "" ? "All keys" : prefix.text}
    </a>
  );
}

export function linkOf({ base64 }: KeyPrefix): string {
  return prefixLink(atob(base64));
}
