/** The steps of a write: editing, reviewing the diff, and a second confirmation for Kubernetes' data. */
import { useState } from "preact/hooks";
import type { ByteString, Draft, WriteRequest } from "../../api.ts";
import { call, type RequestError, requestErrorOf } from "../client.ts";
import { Dialog } from "../components/dialog.tsx";
import { Loaded, Notice } from "../components/states.tsx";
import { utf8 } from "../format.ts";
import { useQuery } from "../query.ts";
import { Code, DiffView } from "./code.tsx";

export type Intent =
  | { readonly type: "create"; readonly prefix: ByteString }
  | { readonly type: "edit"; readonly key: ByteString; readonly modRevision: number }
  | Exclude<WriteRequest, { type: "put" }>;

const titles = { create: "New key", edit: "Edit value", delete: "Delete key", restore: "Restore version" };
const verbs = { put: "Save", delete: "Delete", restore: "Restore" };
const confirmationWord = "registry";

interface Props {
  intent: Intent;
  revealSecrets?: boolean;
  onClose: () => void;
  onWritten: (key: ByteString) => void;
}

export function WriteDialog({ intent, revealSecrets = false, onClose, onWritten }: Props) {
  const hasEditor = intent.type === "create" || intent.type === "edit";
  const [request, setRequest] = useState<WriteRequest | undefined>(hasEditor ? undefined : intent);
  /** The other writer's version, once the operator has seen it and decided to replace it. */
  const [accepted, setAccepted] = useState<Pick<WriteRequest, "key" | "modRevision">>();
  const [hasText, setHasText] = useState(false);
  const [isLeaving, setLeaving] = useState(false);
  const leave = (): void => (hasText ? setLeaving(!isLeaving) : onClose());
  const reviewed = request && accepted?.key === request.key ? { ...request, ...accepted } : request;
  return (
    <Dialog title={titles[intent.type]} onClose={leave}>
      {/* The editor stays mounted, so that going back keeps the text. */}
      {hasEditor && (
        <div hidden={request !== undefined || isLeaving}>
          <Editor
            intent={intent}
            revealSecrets={revealSecrets}
            onInput={setHasText}
            onCancel={leave}
            onReview={setRequest}
          />
        </div>
      )}
      {reviewed && (
        <div hidden={isLeaving}>
          <Review
            key={reviewed.modRevision}
            request={reviewed}
            revealSecrets={revealSecrets}
            back={hasEditor ? { label: "Back", go: () => setRequest(undefined) } : { label: "Cancel", go: onClose }}
            onAccept={(modRevision) => setAccepted({ key: reviewed.key, modRevision })}
            onWritten={() => {
              onWritten(reviewed.key);
              onClose();
            }}
          />
        </div>
      )}
      {isLeaving && (
        <>
          <Notice tone="warning">Your text has not been saved. Discard it?</Notice>
          <div class="dialog-foot">
            <button ref={focus} onClick={() => setLeaving(false)}>
              Keep editing
            </button>
            <button class="primary danger" onClick={onClose}>
              Discard
            </button>
          </div>
        </>
      )}
    </Dialog>
  );
}

interface EditorProps {
  intent: Extract<Intent, { type: "create" | "edit" }>;
  revealSecrets: boolean;
  onInput: (isChanged: boolean) => void;
  onCancel: () => void;
  onReview: (request: WriteRequest) => void;
}

function Editor({ intent, revealSecrets, onInput, onCancel, onReview }: EditorProps) {
  const [name, setName] = useState(intent.type === "create" ? editableText(intent.prefix) : "");
  const [edited, setEdited] = useState<string>();
  const original = useQuery(intent, async (signal): Promise<Draft> => {
    if (intent.type === "create") return { encoding: "text", text: "" };
    return call(
      "draft",
      { key: intent.key, revision: intent.modRevision, revealSecrets, showManagedFields: true },
      signal,
    );
  });
  const target = intent.type === "create" ? { key: utf8(name), modRevision: 0 } : intent;
  return (
    <Loaded query={original}>
      {({ encoding, text }) => (
        <form
          onSubmit={(event) => {
            event.preventDefault();
            onReview({ ...target, type: "put", encoding, text: edited ?? text });
          }}
        >
          {intent.type === "create" && (
            <label class="field">
              Key
              <input
                ref={focus}
                required
                spellcheck={false}
                value={name}
                onInput={(event) => setName(event.currentTarget.value)}
              />
            </label>
          )}
          <label class="field">
            {encoding === "base64" ? "Value in base64" : "Value"}
            <textarea
              ref={intent.type === "edit" ? focus : null}
              rows={14}
              spellcheck={false}
              value={edited ?? text}
              onInput={({ currentTarget: { value } }) => {
                setEdited(value);
                onInput(value !== text);
              }}
            />
          </label>
          <div class="dialog-foot">
            <button type="button" onClick={onCancel}>
              Cancel
            </button>
            <button class="primary">Review changes</button>
          </div>
        </form>
      )}
    </Loaded>
  );
}

/** Empty unless the bytes are UTF-8 without control characters. */
function editableText(bytes: ByteString): string {
  const text = new TextDecoder().decode(Uint8Array.from(bytes, (character) => character.charCodeAt(0)));
  return utf8(text) === bytes && !/\p{C}/u.test(text) ? text : "";
}

function focus(element: HTMLElement | null): void {
  // A new dialog is not yet open when its content mounts.
  queueMicrotask(() => element?.focus());
}

interface ReviewProps {
  request: WriteRequest;
  revealSecrets: boolean;
  back: { label: string; go: () => void };
  onAccept: (modRevision: number) => void;
  onWritten: () => void;
}

function Review({ request, revealSecrets, back, onAccept, onWritten }: ReviewProps) {
  const preview = useQuery(request, (signal) =>
    call("preview", { ...request, revealSecrets, showManagedFields: true }, signal),
  );
  /** Undefined until the second confirmation is shown. */
  const [typed, setTyped] = useState<string>();
  const [isWriting, setWriting] = useState(false);
  const [error, setError] = useState<RequestError>();
  const isConfirmed = typed === confirmationWord;
  const submit = (event: Event): void => {
    event.preventDefault();
    if (preview.data?.isKubernetes && typed === undefined) return setTyped("");
    setWriting(true);
    call("write", { ...request, isConfirmed }).then(onWritten, (thrown: unknown) => setError(requestErrorOf(thrown)));
  };
  const failure = error ?? preview.error;
  if (failure?.kind === "conflict")
    return <Conflict {...{ request, revealSecrets, back, onAccept }} message={failure.message} />;
  return (
    <form onSubmit={submit}>
      {preview.error === undefined && (
        <Loaded query={preview}>
          {({ name, diff, notes }) => (
            <>
              <p class="mono dialog-key">{name.text}</p>
              <DiffView diff={diff} />
              {notes.map((note) => (
                <Notice key={note}>{note}</Notice>
              ))}
            </>
          )}
        </Loaded>
      )}
      {typed !== undefined && (
        <>
          <Notice tone="warning">
            This is Kubernetes' data. A direct write bypasses the API server's validation, admission control, finalizers
            and audit log.
          </Notice>
          <label class="field">
            Type “{confirmationWord}” to confirm
            <input
              ref={focus}
              autocomplete="off"
              value={typed}
              onInput={(event) => setTyped(event.currentTarget.value)}
            />
          </label>
        </>
      )}
      {failure && <Notice tone="critical">{failure.message}</Notice>}
      <div class="dialog-foot">
        <button ref={focus} type="button" onClick={back.go}>
          {back.label}
        </button>
        <button
          class={request.type === "delete" ? "primary danger" : "primary"}
          disabled={preview.data === undefined || isWriting || (typed !== undefined && !isConfirmed)}
        >
          {verbs[request.type]}
        </button>
      </div>
    </form>
  );
}

/** What the other writer has stored. Continuing leads to a new review, against that version. */
function Conflict({
  request,
  revealSecrets,
  back,
  onAccept,
  message,
}: Omit<ReviewProps, "onWritten"> & { message: string }) {
  const { key, type } = request;
  const other = useQuery(key, async (signal) => {
    const revision = (await call("key", { key }, signal)).current?.modRevision ?? 0;
    const version = { key, revision, isRaw: false, revealSecrets, showManagedFields: false };
    return { revision, value: revision === 0 ? undefined : await call("value", version, signal) };
  });
  const { data } = other;
  return (
    <>
      <Notice tone="critical">{message}</Notice>
      <Loaded query={other}>
        {({ revision, value }) =>
          value === undefined ? (
            <p class="empty">The key has been deleted.</p>
          ) : (
            <>
              <p class="dialog-key">
                The value that revision {revision} stored ({value.label})
              </p>
              <Code {...value} />
            </>
          )
        }
      </Loaded>
      <div class="dialog-foot">
        <button ref={focus} onClick={back.go}>
          {back.label}
        </button>
        {data !== undefined && data.revision !== request.modRevision && (type !== "delete" || data.revision > 0) && (
          <button class="primary" onClick={() => onAccept(data.revision)}>
            {type === "put" ? "Keep my text and review" : "Review again"}
          </button>
        )}
      </div>
    </>
  );
}
