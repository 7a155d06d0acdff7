/**
 * The keys under a prefix that were deleted since the last compaction, and the commands that restore them. It searches once, and then
 * only checks which of them exist again.
 */
import type { ComponentChildren } from "preact";
import { useMemo, useState } from "preact/hooks";
import { counted } from "../../../../base/counted.ts";
import type { ByteString, DeletedKey, DeletedKeys as Page } from "../../api.ts";
import { call } from "../client.ts";
import { Command, Toggle } from "../components/controls.tsx";
import { Icon } from "../components/icon.tsx";
import { Loaded, Notice, State } from "../components/states.tsx";
import { fromUtf8, utf8 } from "../format.ts";
import { useQuery } from "../query.ts";
import { keyLink, link } from "../route.ts";
import { ValueView } from "./key-detail.tsx";
import { List, Pager, usePages } from "./list.tsx";

const refreshMs = 2_000;
const commandNote = "The command prints its plan, and asks before it writes.";

export function DeletedKeys({
  head,
  prefix,
  selected,
}: {
  head: ComponentChildren;
  prefix: ByteString;
  selected: ByteString;
}) {
  const [loads, setLoads] = useState(0);
  const pages = usePages(prefix);
  const { from } = pages;
  const query = useQuery([prefix, from, loads], (signal) => call("deleted", { prefix, from }, signal), {
    isCostly: true,
  });
  const restored = useRestored(query.data);
  const absent = query.data?.keys.filter(({ name }) => !restored.has(name.id)) ?? [];
  const chosen = query.data?.keys.find(({ name }) => name.id === selected);
  const search = (text: string): void => {
    if (text === fromUtf8(prefix)) setLoads(loads + 1);
    else location.hash = link("keys", { view: "deleted", prefix: utf8(text) });
  };
  const itemOf = ({ name, revision }: DeletedKey) => ({
    id: name.id,
    href: link("keys", { view: "deleted", prefix, key: name.id }),
    content: (
      <>
        <Icon name="file" />
        <span class="name" title={name.text}>
          {name.text}
        </span>
        <span class="muted">rev {revision}</span>
      </>
    ),
  });
  return (
    <div class="browser">
      <section class="card pane" aria-label="Key browser">
        <div class="card-head">{head}</div>
        <PrefixField key={prefix} initial={fromUtf8(prefix)} onSearch={search} />
        <Loaded query={query}>
          {(page) => (
            <>
              {page.isFiltered && <Notice>Only the keys that this user may read are listed.</Notice>}
              {page.resolution > 1 && (
                <Notice>
                  Upstream etcd's history is sampled, so that its writes continue. A key that existed for fewer than{" "}
                  {counted(page.resolution, "revision")} may be missing; a longer prefix allows more samples.
                </Notice>
              )}
              {absent.length > 0 ? (
                <List label="Deleted keys" items={absent.map(itemOf)} selected={selected} />
              ) : page.next === undefined ? (
                <State icon="search" title="No deleted keys found" />
              ) : (
                <State icon="search" title="No deleted keys so far">
                  Next continues the search.
                </State>
              )}
              <Pager summary={summaryOf({ ...page, keys: absent })} pages={pages} next={page.next} />
            </>
          )}
        </Loaded>
      </section>
      <section class="card pane" aria-label="Details">
        {chosen === undefined ? (
          <LatestDeletion page={query.data} restored={restored} />
        ) : restored.has(selected) ? (
          <State icon="check" title="The key exists again">
            <a class="in-text" href={keyLink(selected)}>
              Open the key
            </a>
          </State>
        ) : (
          <Detail key={selected} {...chosen} />
        )}
      </section>
    </div>
  );
}

/** The keys of a page that have existed since it was loaded. */
function useRestored(page: Page | undefined): ReadonlySet<ByteString> {
  const restored = useMemo(() => new Set<ByteString>(), [page]);
  const check = async (signal: AbortSignal): Promise<number> => {
    const keys = page?.keys.map(({ name }) => name.id).filter((key) => !restored.has(key)) ?? [];
    if (keys.length > 0) for (const key of (await call("existing", { keys }, signal)).keys) restored.add(key);
    return restored.size;
  };
  useQuery("restored", check, { refresh: refreshMs, generation: page });
  return restored;
}

function summaryOf({ keys, compactRevision }: Page): string {
  return `${counted(keys.length, "key")} · ${compactRevision === 0 ? "never compacted" : `compacted at ${compactRevision}`}`;
}

function PrefixField({ initial, onSearch }: { initial: string; onSearch: (text: string) => void }) {
  const [text, setText] = useState(initial);
  return (
    <label class="search prefix-field">
      <Icon name="search" />
      <input
        type="search"
        aria-label="Prefix"
        placeholder="Type a prefix, and press Enter"
        spellcheck={false}
        value={text}
        onInput={({ currentTarget }) => setText(currentTarget.value)}
        onKeyDown={({ key, currentTarget }) => key === "Enter" && onSearch(currentTarget.value)}
      />
    </label>
  );
}

function LatestDeletion({ page, restored }: { page: Page | undefined; restored: ReadonlySet<ByteString> }) {
  const latest = Math.max(...(page?.keys.map(({ revision }) => revision) ?? []));
  const keys = page?.keys.filter(({ revision }) => revision === latest) ?? [];
  return (
    <>
      {page?.command !== undefined && !keys.some(({ name }) => restored.has(name.id)) && (
        <div class="detail-head">
          <h2>
            Restore the {counted(keys.length, "listed key")} that revision {latest} deleted
          </h2>
          <Command text={page.command} />
          <p class="muted">{commandNote}</p>
        </div>
      )}
      <State icon="file" title="No key selected">
        Select a key to see its last value, and the command that restores it. quorate undelete also restores a whole
        prefix or namespace and, from a backup, deletions before the last compaction.
      </State>
    </>
  );
}

function Detail({ name, revision, command }: DeletedKey) {
  const [revealSecrets, setRevealSecrets] = useState(false);
  const request = { key: name.id, deletedAt: revision, revealSecrets, showManagedFields: false };
  const value = useQuery(request, (signal) => call("lastValue", request, signal));
  return (
    <>
      <div class="detail-head">
        <h2 class="mono">{name.text}</h2>
        <p class="muted">
          Deleted at revision {revision}. Its last value is below.{" "}
          <a class="in-text" href={keyLink(name.id)}>
            Open the key
          </a>{" "}
          for its history.
        </p>
        {command === undefined ? (
          <p class="muted">
            No command line can contain this key, because it has a zero byte. Restore a shorter prefix.
          </p>
        ) : (
          <>
            <Command text={command} />
            <p class="muted">{commandNote}</p>
          </>
        )}
      </div>
      {(value.data?.isMasked || revealSecrets) && (
        <div class="toolbar">
          <Toggle label="Reveal secrets" isOn={revealSecrets} onChange={setRevealSecrets} />
        </div>
      )}
      <Loaded query={value}>{(data) => <ValueView value={data} isRaw={false} />}</Loaded>
    </>
  );
}
