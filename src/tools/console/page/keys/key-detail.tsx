/** The selected key: metadata, and its value or history. */
import { useState } from "preact/hooks";
import type { ByteString, KeyState, Value, ViewOptions } from "../../api.ts";
import { call } from "../client.ts";
import { Choice, CopyButton, Toggle } from "../components/controls.tsx";
import { Loaded, Notice, State } from "../components/states.tsx";
import { useQuery } from "../query.ts";
import { Code } from "./code.tsx";
import { KeyHistory } from "./key-history.tsx";
import { leaseLink, timeLeft } from "./leases.tsx";
import type { Freshness } from "./listing.ts";
import { type Intent, WriteDialog } from "./write-dialog.tsx";

const refreshMs = 1_000;
const tabs = [
  ["value", "Value"],
  ["history", "History"],
  ["raw", "Raw"],
] as const;

interface Props extends Freshness {
  id: ByteString;
  allowsWrites: boolean;
  onWritten: () => void;
}

export function KeyDetail({ id, allowsWrites, onWritten, isLive, writes }: Props) {
  const [tab, setTab] = useState<(typeof tabs)[number][0]>("value");
  const [revealSecrets, setRevealSecrets] = useState(false);
  const [showManagedFields, setShowManagedFields] = useState(false);
  const [intent, setIntent] = useState<Intent>();
  const options: ViewOptions = { revealSecrets, showManagedFields };
  const isRaw = tab === "raw";
  const state = useQuery(id, (signal) => call("key", { key: id }, signal), {
    refresh: isLive ? refreshMs : undefined,
    generation: `${isLive} ${writes}`,
  });
  const modRevision = state.data?.current?.modRevision ?? 0;
  const value = useQuery(
    [id, options, isRaw, modRevision === 0],
    async (signal) =>
      modRevision === 0
        ? null
        : { ...(await call("value", { key: id, revision: modRevision, isRaw, ...options }, signal)), modRevision },
    { generation: modRevision },
  );
  /** Writes refer to the version on the screen. */
  const target = { key: id, modRevision: value.data?.modRevision ?? modRevision };
  return (
    <Loaded query={state}>
      {({ name, current, isStale }) => (
        <>
          <div class="detail-head">
            <h2 class="mono">{name.text}</h2>
            {current && <Metadata {...current} />}
          </div>
          {isStale && <Notice tone="warning">No quorum. This value may be out of date.</Notice>}
          <div class="toolbar">
            <Choice label="Show" options={tabs} value={tab} onChange={setTab} />
            {(value.data?.isKubernetes || showManagedFields) && !isRaw && (
              <Toggle label="Managed fields" isOn={showManagedFields} onChange={setShowManagedFields} />
            )}
            {(value.data?.isMasked || revealSecrets) && (
              <Toggle label="Reveal secrets" isOn={revealSecrets} onChange={setRevealSecrets} />
            )}
            {allowsWrites && value.data && (
              <div class="actions">
                <button
                  disabled={editObstacle(value.data) !== undefined}
                  title={editObstacle(value.data)}
                  onClick={() => setIntent({ type: "edit", ...target })}
                >
                  Edit
                </button>
                <button class="danger" onClick={() => setIntent({ type: "delete", ...target })}>
                  Delete
                </button>
              </div>
            )}
          </div>
          {tab === "history" ? (
            <KeyHistory
              id={id}
              modRevision={modRevision}
              options={options}
              onReveal={value.data?.isMasked ? undefined : () => setRevealSecrets(true)}
              onRestore={
                allowsWrites ? (fromRevision) => setIntent({ type: "restore", ...target, fromRevision }) : undefined
              }
            />
          ) : (
            <Loaded query={value}>{(data) => <ValueView value={data} isRaw={isRaw} />}</Loaded>
          )}
          {intent && (
            <WriteDialog
              intent={intent}
              revealSecrets={revealSecrets}
              onClose={() => setIntent(undefined)}
              onWritten={onWritten}
            />
          )}
        </>
      )}
    </Loaded>
  );
}

function editObstacle({ isEditable, isMasked }: Value): string | undefined {
  if (!isEditable) return "This encoding can be edited only through the API server, for example with kubectl edit.";
  return isMasked ? "Reveal the value to edit it." : undefined;
}

function Metadata({ createRevision, modRevision, version, leaseId, lease }: NonNullable<KeyState["current"]>) {
  return (
    <dl class="metadata">
      <div>
        <dt>Version</dt>
        <dd>{version}</dd>
      </div>
      <div>
        <dt>Modified at revision</dt>
        <dd>{modRevision}</dd>
      </div>
      <div>
        <dt>Created at revision</dt>
        <dd>{createRevision}</dd>
      </div>
      {leaseId !== undefined && (
        <div>
          <dt>Lease</dt>
          <dd>
            <a href={leaseLink(leaseId)}>{leaseId}</a>
            {lease && `, ${timeLeft(lease)}`}
          </dd>
        </div>
      )}
    </dl>
  );
}

export function ValueView({ value, isRaw }: { value: Value | null; isRaw: boolean }) {
  if (value === null) {
    return (
      <State icon="file" title="The key does not exist">
        If it was deleted, History shows its versions until they are compacted.
      </State>
    );
  }
  const { label, text, problem, isMasked, isTruncated } = value;
  return (
    <>
      {problem !== undefined && <Notice tone="warning">{problem}</Notice>}
      {isTruncated && <Notice>Only the beginning is shown. etcdctl get prints the whole value.</Notice>}
      {text !== "" ? (
        <Code {...value} />
      ) : isRaw && isMasked ? (
        <State icon="lock" title="The stored bytes contain secrets">
          Reveal secrets to see them.
        </State>
      ) : value.isEncrypted ? (
        <State icon="lock" title="Encrypted at rest">
          With --encryption-config, the console decrypts all but KMS values.
        </State>
      ) : (
        <State icon="file" title="The value is empty" />
      )}
      <div class="pane-foot">
        <span class="muted">{label}</span>
        <div class="actions">{text !== "" && <CopyButton text={text} label="Copy the text shown" />}</div>
      </div>
    </>
  );
}
