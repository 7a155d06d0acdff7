/** A paged list of links that is one tab stop, with arrow keys inside. */
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";

export interface Item {
  readonly id: string;
  readonly href: string;
  readonly content: ComponentChildren;
  /** Shown above the link. */
  readonly heading?: string | undefined;
  readonly onClick?: (event: MouseEvent) => void;
}

interface ListProps {
  label: string;
  items: readonly Item[];
  selected: string;
  onBack?: () => void;
}

export function List({ label, items, selected, onBack }: ListProps) {
  const [focused, setFocused] = useState(selected);
  const tabStop = items.some(({ id }) => id === focused) ? focused : items.at(0)?.id;
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.altKey || event.ctrlKey || event.metaKey) return;
    const links = [...(event.currentTarget as HTMLElement).querySelectorAll("a")];
    const at = links.indexOf(event.target as HTMLAnchorElement);
    const targets: Record<string, number> = { ArrowDown: at + 1, ArrowUp: at - 1, Home: 0, End: links.length - 1 };
    if (event.key in targets) links[targets[event.key]]?.focus();
    else if (event.key === "ArrowRight") links[at]?.click();
    else if (event.key === "ArrowLeft") onBack?.();
    else return;
    event.preventDefault();
  };
  return (
    <ul class="list" aria-label={label} onKeyDown={onKeyDown}>
      {items.map(({ id, href, heading, content, onClick }) => (
        <li key={id}>
          {heading !== undefined && <p class="list-heading muted">{heading}</p>}
          <a
            href={href}
            tabIndex={id === tabStop ? 0 : -1}
            aria-current={id === selected ? "true" : undefined}
            onClick={onClick}
            onFocus={() => setFocused(id)}
          >
            {content}
          </a>
        </li>
      ))}
    </ul>
  );
}

export interface Pages {
  /** Where the current page starts; empty for the first page. */
  readonly from: string;
  readonly number: number;
  forward(next: string): void;
  back(): void;
}

/** @param identity - what is paged. A change returns to the first page. */
export function usePages(identity: string): Pages {
  const [state, setState] = useState({ identity, starts: [] as string[] });
  const starts = state.identity === identity ? state.starts : [];
  return {
    from: starts.at(-1) ?? "",
    number: starts.length + 1,
    forward: (next) => setState({ identity, starts: [...starts, next] }),
    back: () => setState({ identity, starts: starts.slice(0, -1) }),
  };
}

export function Pager({ summary, pages, next }: { summary: string; pages: Pages; next: string | undefined }) {
  return (
    <div class="pane-foot">
      <span class="muted">{summary}</span>
      {(pages.number > 1 || next !== undefined) && (
        <div class="actions">
          <span class="muted">Page {pages.number}</span>
          <button disabled={pages.number === 1} onClick={() => pages.back()}>
            Previous
          </button>
          <button disabled={next === undefined} onClick={() => pages.forward(next ?? "")}>
            Next
          </button>
        </div>
      )}
    </div>
  );
}
