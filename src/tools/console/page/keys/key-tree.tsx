/** One folder of the key tree, with its path and a search field. */
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { counted } from "../../../../base/counted.ts";
import type { ByteString, Entry, Name } from "../../api.ts";
import { Icon } from "../components/icon.tsx";
import { Loaded, Loading, Notice, State } from "../components/states.tsx";
import { count, utf8 } from "../format.ts";
import { folderOf, link, prefixLink } from "../route.ts";
import { type Item, List, Pager, usePages } from "./list.tsx";
import { type Freshness, type Page, useListing } from "./listing.ts";

const typingMs = 250;

export function KeyTree({ prefix, selected, ...freshness }: { prefix: ByteString; selected: ByteString } & Freshness) {
  const [search, setSearch] = useState({ prefix, text: "" });
  const text = search.prefix === prefix ? search.text : "";
  const settled = useSettled(text);
  const typed = text === "" ? "" : settled;
  // Text with a leading slash is a path, which needs no scan.
  const isPath = typed.startsWith("/");
  const request = { prefix: isPath ? utf8(typed) : prefix, contains: isPath ? "" : typed };
  const pages = usePages(JSON.stringify(request));
  const listing = useListing({ ...request, from: pages.from }, freshness);
  const pane = useFocusRecovery(listing.data !== undefined);
  const focusList = (event: KeyboardEvent): void => {
    if (event.key !== "ArrowDown" && event.key !== "Enter") return;
    event.preventDefault();
    pane.current?.querySelector<HTMLElement>(".list a")?.focus();
  };
  const open = (next: ByteString): void => {
    setSearch({ prefix: next, text: "" });
    location.hash = prefixLink(next);
  };
  const folders = listing.data?.folders ?? [];
  // An ordinary effect runs after the next frame, and would erase what was typed meanwhile.
  useLayoutEffect(() => setSearch({ prefix, text: "" }), [prefix]);
  return (
    <div class="pane-body" ref={pane}>
      <label class="search">
        <Icon name="search" />
        <input
          type="search"
          aria-label="Search keys"
          placeholder="Search this folder, or type a /path"
          spellcheck={false}
          value={text}
          onInput={({ currentTarget }) => setSearch({ prefix, text: currentTarget.value })}
          onKeyDown={focusList}
        />
      </label>
      <Path folders={folders} onOpen={open} />
      <Loaded query={listing}>
        {(page) => (
          <>
            {page.isStale && <Notice tone="warning">No quorum. These keys may be out of date.</Notice>}
            {page.isFiltered && <Notice>Only the keys that this user may read are listed.</Notice>}
            {page.entries.length === 0 ? (
              <NoEntries page={page} isSearch={typed !== ""} />
            ) : (
              <List
                label="Keys"
                items={page.entries.map((entry) => itemOf(entry, prefix, () => open(entry.name.id)))}
                selected={`key:${selected}`}
                onBack={() => open(folderOf(prefix.slice(0, -1)))}
              />
            )}
            <Pager
              summary={summaryOf(page, request.contains !== "")}
              pages={pages}
              next={page.isLoading ? undefined : page.next}
            />
          </>
        )}
      </Loaded>
    </div>
  );
}

function Path({ folders, onOpen }: { folders: readonly Name[]; onOpen: (prefix: ByteString) => void }) {
  return (
    <nav class="path" aria-label="Path">
      {[{ id: "", text: "All keys" }, ...folders].map(({ id, text }) => (
        <a key={id} href={prefixLink(id)} onClick={(event) => isPlainClick(event) && onOpen(id)}>
          {text}
        </a>
      ))}
    </nav>
  );
}

function isPlainClick({ ctrlKey, metaKey, shiftKey }: MouseEvent): boolean {
  return !ctrlKey && !metaKey && !shiftKey;
}

function itemOf(entry: Entry, prefix: ByteString, onOpen: () => void): Item {
  const { id, text } = entry.name;
  const name = (
    <span class="name" title={text}>
      {text}
    </span>
  );
  if (entry.type === "folder") {
    return {
      id: `folder:${id}`,
      href: prefixLink(id),
      onClick: (event) => isPlainClick(event) && onOpen(),
      content: (
        <>
          <Icon name="folder" />
          {name}
          <span class="count">{counted(entry.keys, "key")}</span>
        </>
      ),
    };
  }
  return {
    id: `key:${id}`,
    href: link("keys", { prefix, key: id }),
    content: (
      <>
        <Icon name="file" />
        {name}
        {entry.hasLease && <span class="badge neutral">lease</span>}
        <span class="muted">rev {entry.modRevision}</span>
      </>
    ),
  };
}

function NoEntries({ page, isSearch }: { page: Page; isSearch: boolean }) {
  if (page.isLoading) return <Loading />;
  if (!isSearch) return <State icon="folder" title="No keys here" />;
  return (
    <State icon="search" title={page.next === undefined ? "No matching keys" : "No matching keys so far"}>
      {page.next !== undefined && "Next continues the search."}
    </State>
  );
}

function summaryOf({ total, searched, isLoading }: Page, isSearch: boolean): string {
  const summary = isSearch ? `Searched ${count(searched)} of ${counted(total, "key")}` : counted(total, "key");
  return isLoading ? `${summary}…` : summary;
}

function useSettled(text: string): string {
  const [settled, setSettled] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(text), text === "" ? 0 : typingMs);
    return () => clearTimeout(timer);
  }, [text]);
  return settled;
}

/** Opening a folder or a page removes the focused element. The focus then moves to the new list. */
function useFocusRecovery(isLoaded: boolean) {
  const pane = useRef<HTMLDivElement>(null);
  const hasLoadedBefore = useRef(false);
  useEffect(() => {
    if (!isLoaded) return;
    if (hasLoadedBefore.current && document.activeElement === document.body) {
      pane.current?.querySelector<HTMLElement>(".list a")?.focus();
    }
    hasLoadedBefore.current = true;
  }, [isLoaded]);
  return pane;
}
