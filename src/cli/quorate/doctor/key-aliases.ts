/**
 * Replaces the keys and key prefixes in a support bundle with aliases such as `/prefix-1/`, because any part of a key may be
 * secret. The prefixes of Kubernetes' resources and of the limits file are kept: no client chooses them.
 */
import { asBuffer } from "../../../base/bytes.ts";
import { isResource } from "../../../server/usage/main-prefix.ts";
import { replaceDescribedPrefix } from "../../../server/usage/summary.ts";
import type { ObservedMember } from "../../../tools/diagnosis/observation.ts";
import { keyPrefixOf } from "../../../tools/diagnosis/text.ts";
import type { History, KeyPrefix, LoadReport } from "../../../tools/diagnosis/types.ts";
import type { PrefixQuota } from "../../../wire/gen/quoratepb/space.ts";

export class KeyAliases {
  /** By prefix, in Latin-1. */
  readonly #aliases = new Map<string, Buffer>();

  load(report: LoadReport): LoadReport {
    return {
      ...report,
      prefixes: this.#rows(report.prefixes),
      requests: this.#rows(report.requests),
      watchers: this.#rows(report.watchers),
      slowRequests: this.#rows(report.slowRequests),
    };
  }

  history(history: History): History {
    return { ...history, heatMap: { ...history.heatMap, rows: this.#rows(history.heatMap.rows) } };
  }

  members(members: readonly ObservedMember[]): ObservedMember[] {
    return members.map((member) => {
      if (member.health === undefined) return member;
      const { spaceSummary, limits } = member.health;
      const health = {
        ...member.health,
        spaceSummary: replaceDescribedPrefix(spaceSummary, (text) => this.#aliasOf(Buffer.from(text)).toString()),
        limits: limits && { ...limits, quotas: limits.quotas.map((quota) => this.#quota(quota)) },
      };
      return { ...member, health };
    });
  }

  #quota(quota: PrefixQuota): PrefixQuota {
    if (!quota.isPerChild) return quota;
    const { prefixes, lastRejection } = quota;
    return {
      ...quota,
      prefixes: prefixes.map((child) => ({ ...child, prefix: this.#aliasOf(child.prefix) })),
      lastRejection: lastRejection && { ...lastRejection, prefix: this.#aliasOf(lastRejection.prefix) },
    };
  }

  #rows<Row extends { readonly prefix?: KeyPrefix | undefined }>(rows: readonly Row[]): Row[] {
    return rows.map((row) => ({
      ...row,
      prefix: row.prefix && keyPrefixOf(this.#aliasOf(Buffer.from(row.prefix.base64, "base64"))),
    }));
  }

  #aliasOf(prefix: Uint8Array): Buffer {
    const text = asBuffer(prefix).toString("latin1");
    // What precedes a resource under another --etcd-prefix may name a tenant.
    if (/^\/registry\/[a-z\d./-]+$/.test(text) && isResource(prefix)) return asBuffer(prefix);
    const alias = this.#aliases.get(text) ?? Buffer.from(`/prefix-${this.#aliases.size + 1}/`);
    this.#aliases.set(text, alias);
    return alias;
  }
}
