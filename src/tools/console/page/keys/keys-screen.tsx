/** The key browser: the tree, the deleted keys or the leases on the left, and the selected key or lease on the right. */
import { useState } from "preact/hooks";
import type { Session } from "../../api.ts";
import { Choice, Toggle } from "../components/controls.tsx";
import { State } from "../components/states.tsx";
import { keyLink, link } from "../route.ts";
import { DeletedKeys } from "./deleted-keys.tsx";
import { KeyDetail } from "./key-detail.tsx";
import { KeyTree } from "./key-tree.tsx";
import { LeaseList, LeaseView } from "./leases.tsx";
import { WriteDialog } from "./write-dialog.tsx";

const views = [
  ["", "Keys"],
  ["deleted", "Deleted"],
  ["leases", "Leases"],
] as const;

export function KeysScreen({ session, parameters }: { session: Session; parameters: URLSearchParams }) {
  const [view, prefix, key, lease] = ["view", "prefix", "key", "lease"].map((name) => parameters.get(name) ?? "");
  const [isLive, setLive] = useState(true);
  const [isCreating, setCreating] = useState(false);
  /** Counts this page's writes, each of which reloads what is shown. */
  const [writes, setWrites] = useState(0);
  const onWritten = (): void => setWrites((count) => count + 1);
  const freshness = { isLive, writes };
  const choice = (
    <Choice
      label="View"
      options={views}
      value={view}
      onChange={(next) => (location.hash = link("keys", { view: next, prefix }))}
    />
  );
  if (view === "deleted") return <DeletedKeys head={choice} prefix={prefix} selected={key} />;
  return (
    <div class="browser">
      <section class="card pane" aria-label="Key browser">
        <div class="card-head">
          {choice}
          <div class="actions">
            <Toggle label="Live" isOn={isLive} onChange={setLive} />
            {session.allowsWrites && <button onClick={() => setCreating(true)}>New key</button>}
          </div>
        </div>
        {view === "leases" ? (
          <LeaseList selected={lease} isLive={isLive} />
        ) : (
          <KeyTree prefix={prefix} selected={key} {...freshness} />
        )}
      </section>
      <section class="card pane" aria-label="Details">
        {lease !== "" ? (
          <LeaseView id={lease} />
        ) : key !== "" ? (
          <KeyDetail key={key} id={key} allowsWrites={session.allowsWrites} onWritten={onWritten} {...freshness} />
        ) : view === "leases" ? (
          <State icon="clock" title="No lease selected">
            Select a lease to see its keys.
          </State>
        ) : (
          <State icon="file" title="No key selected">
            Select a key to see its value, history and lease.
          </State>
        )}
      </section>
      {isCreating && (
        <WriteDialog
          intent={{ type: "create", prefix }}
          onClose={() => setCreating(false)}
          onWritten={(created) => {
            onWritten();
            location.hash = keyLink(created);
          }}
        />
      )}
    </div>
  );
}
