/** The versions of a key, and what the selected version changed. */
import { useState } from "preact/hooks";
import type { ByteString, History, ViewOptions } from "../../api.ts";
import { call } from "../client.ts";
import { Loaded, Notice, State } from "../components/states.tsx";
import { size } from "../format.ts";
import { useQuery } from "../query.ts";
import { DiffView } from "./code.tsx";
import { Pager, usePages } from "./list.tsx";

type Version = History["versions"][number];

interface Props {
  id: ByteString;
  /** 0 if the key does not exist. */
  modRevision: number;
  options: ViewOptions;
  /** Undefined where the key's own control is shown. */
  onReveal: (() => void) | undefined;
  onRestore: ((revision: number) => void) | undefined;
}

export function KeyHistory(props: Props) {
  const { id, modRevision } = props;
  const pages = usePages(id);
  const [chosen, setChosen] = useState<number>();
  const history = useQuery(
    [id, pages.from],
    (signal) => call("history", { key: id, before: Number(pages.from) }, signal),
    {
      generation: modRevision,
      isCostly: true,
    },
  );
  return (
    <Loaded query={history}>
      {({ versions, hasMore, unsearchedBefore, compactRevision }) => {
        const selected = versions.find(({ revision }) => revision === chosen) ?? versions.at(0);
        const extent = compactRevision > 0 ? `Compacted at revision ${compactRevision}` : "Never compacted";
        const pager = (
          <Pager
            summary={unsearchedBefore === undefined ? extent : `Searched back to revision ${unsearchedBefore}`}
            pages={pages}
            next={(hasMore ? versions.at(-1)?.revision : unsearchedBefore)?.toString()}
          />
        );
        if (selected === undefined && (unsearchedBefore !== undefined || pages.number > 1)) {
          return (
            <>
              <State icon="clock" title="No versions in these revisions" />
              {pager}
            </>
          );
        }
        if (selected === undefined) {
          return (
            <State icon="clock" title="No versions">
              The key never existed, or its history has been compacted.
            </State>
          );
        }
        return (
          <>
            <div class="history">
              <ul aria-label="Versions">
                {versions.map((version) => (
                  <li key={version.revision}>
                    <button aria-pressed={version === selected} onClick={() => setChosen(version.revision)}>
                      <strong>Revision {version.revision}</strong>
                      <span class="muted">{describe(version)}</span>
                    </button>
                  </li>
                ))}
              </ul>
              <VersionDiff {...props} version={selected} />
            </div>
            {pager}
          </>
        );
      }}
    </Loaded>
  );
}

function describe({ version, bytes }: Version): string {
  if (version === 0) return "Deleted";
  return `${version === 1 ? "Created" : `Version ${version}`} · ${size(bytes)}`;
}

function VersionDiff({ id, modRevision, options, version, onReveal, onRestore }: Props & { version: Version }) {
  const { revision } = version;
  const query = useQuery([id, revision, options], (signal) => call("diff", { key: id, revision, ...options }, signal));
  return (
    <div class="pane-body">
      <div class="toolbar">
        <h3>Changes at revision {revision}</h3>
        <div class="actions">
          {query.data?.isMasked && onReveal && <button onClick={onReveal}>Reveal secrets</button>}
          {onRestore && version.version > 0 && revision !== modRevision && (
            <button onClick={() => onRestore(revision)}>Restore this version</button>
          )}
        </div>
      </div>
      <Loaded query={query}>
        {(diff) => (
          <>
            {diff.isPreviousCompacted && <Notice>The previous version has been compacted.</Notice>}
            <DiffView diff={diff} />
          </>
        )}
      </Loaded>
    </div>
  );
}
