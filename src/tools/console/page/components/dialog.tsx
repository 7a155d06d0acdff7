import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { IconButton } from "./controls.tsx";

interface Props {
  title: string;
  isNarrow?: boolean;
  onClose: () => void;
  children: ComponentChildren;
}

/** A modal dialog. The browser traps the focus. Escape only calls `onClose`, which may keep the dialog open. */
export function Dialog({ title, isNarrow = false, onClose, children }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const element = dialog.current;
    element?.showModal();
    // Closing returns the focus to the control that opened it.
    return () => element?.close();
  }, []);
  // The browser ignores a second prevented `cancel` event, but not a prevented key.
  useLayoutEffect(() => {
    const onKeyDown = (event: KeyboardEvent): void => {
      if (event.key !== "Escape" || event.isComposing) return;
      event.preventDefault();
      onClose();
    };
    addEventListener("keydown", onKeyDown);
    return () => removeEventListener("keydown", onKeyDown);
  }, [onClose]);
  return (
    <dialog ref={dialog} class={isNarrow ? "narrow" : ""} aria-label={title} onClose={onClose}>
      <div class="card-head">
        <h2>{title}</h2>
        <div class="actions">
          <IconButton icon="close" label="Close" onClick={onClose} />
        </div>
      </div>
      {children}
    </dialog>
  );
}
