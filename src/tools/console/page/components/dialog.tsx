import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { IconButton } from "./controls.tsx";

interface Props {
  title: string;
  isNarrow?: boolean;
  onClose: () => void;
  children: ComponentChildren;
}

/** A modal dialog. The browser traps the focus and handles Escape. */
export function Dialog({ title, isNarrow = false, onClose, children }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const element = dialog.current;
    element?.showModal();
    // Closing returns the focus to the control that opened it.
    return () => element?.close();
  }, []);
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
