/** One page of the key tree, kept current by long polling. */
import { useRef } from "preact/hooks";
import type { Listing, ListRequest } from "../../api.ts";
import { call } from "../client.ts";
import { pause, type Query, useQuery } from "../query.ts";

const entriesPerPage = 100;
/** Each call has a time budget. After this many, the operator decides whether to continue. */
const callsPerPage = 12;
const refreshMinMs = 1_000;
/** Live updates keep the cluster busy for at most a tenth of the time. */
const refreshFactor = 10;
/** An upstream member applies no write while it counts keys. This keeps that near 1 % of the time. */
const refreshMsPerKey = 0.05;

export interface Freshness {
  readonly isLive: boolean;
  /** A change reloads the data. */
  readonly writes: number;
}

export interface Page extends Listing {
  readonly isLoading: boolean;
}

export function useListing(request: Omit<ListRequest, "limit">, { isLive, writes }: Freshness): Query<Page> {
  const loadMs = useRef(0);
  const load = async (signal: AbortSignal, show: (partial: Page) => void): Promise<Page> => {
    const start = performance.now();
    let page = await call("list", { ...request, limit: entriesPerPage }, signal);
    for (
      let calls = 1;
      page.next !== undefined && page.entries.length < entriesPerPage && calls < callsPerPage;
      calls++
    ) {
      show({ ...page, isLoading: true });
      const limit = entriesPerPage - page.entries.length;
      const { entries, next, searched = 0 } = await call("list", { ...request, from: page.next, limit }, signal);
      page = { ...page, entries: [...page.entries, ...entries], next, searched: (page.searched ?? 0) + searched };
    }
    loadMs.current = performance.now() - start;
    return { ...page, isLoading: false };
  };
  const awaitChange = async ({ revision, isStale, total }: Page, signal: AbortSignal): Promise<void> => {
    const earliest = pause(Math.max(refreshMinMs, loadMs.current * refreshFactor, total * refreshMsPerKey));
    if (!isStale) await call("change", { prefix: request.prefix, revision }, signal);
    await earliest;
  };
  const refresh = isLive && request.contains === "" ? awaitChange : undefined;
  return useQuery(request, load, { refresh, generation: `${isLive} ${writes}`, isCostly: true });
}
