/** What a screen shows instead of data, or above it: loading, empty, not permitted, unreachable. */
import type { ComponentChildren } from "preact";
import type { RequestError } from "../client.ts";
import type { Query } from "../query.ts";
import type { Tone } from "./controls.tsx";
import { Icon, type IconName } from "./icon.tsx";

export const toneIcons: Readonly<Record<Tone, IconName>> = {
  neutral: "info",
  info: "info",
  good: "check",
  warning: "warning",
  critical: "critical",
};

export function Loaded<Data>({ query, children }: { query: Query<Data>; children: (data: Data) => ComponentChildren }) {
  const { data, error } = query;
  if (data === undefined) return error === undefined ? <Loading /> : <Failed error={error} />;
  return (
    <>
      {error && <Notice tone="critical">{describe(error).title}. Showing the last data received, and retrying.</Notice>}
      {children(data)}
    </>
  );
}

export function Loading() {
  return (
    <div class="state loading" role="status">
      <span class="spinner" />
      Loading…
    </div>
  );
}

export function State({ icon, title, children }: { icon: IconName; title: string; children?: ComponentChildren }) {
  return (
    <div class="state" role="status">
      <Icon name={icon} />
      <strong>{title}</strong>
      {children && <p>{children}</p>}
    </div>
  );
}

export function Notice({ tone = "info", children }: { tone?: Tone; children: ComponentChildren }) {
  return (
    <div class={`notice ${tone}`} role={tone === "critical" ? "alert" : "status"}>
      <Icon name={toneIcons[tone]} />
      <div>{children}</div>
    </div>
  );
}

/** What a report could not cover. */
export function Limitations({ sentences }: { sentences: readonly string[] }) {
  return sentences.length === 0 ? null : (
    <Notice tone="neutral">
      {sentences.map((sentence) => (
        <p key={sentence}>{sentence}</p>
      ))}
    </Notice>
  );
}

function Failed({ error }: { error: RequestError }) {
  const { icon, title, advice } = describe(error);
  return (
    <State icon={icon} title={title}>
      {advice}
    </State>
  );
}

function describe({ kind, message }: RequestError): { icon: IconName; title: string; advice: string } {
  switch (kind) {
    case "no-token":
      return {
        icon: "lock",
        title: "Access token required",
        advice: "Open the full URL that quorate console printed.",
      };
    case "not-permitted":
      return { icon: "lock", title: "Not permitted", advice: `The console's user may not read this (${message}).` };
    case "unreachable":
      return { icon: "offline", title: "The cluster is unreachable", advice: `Retrying (${message}).` };
    case "offline":
      return { icon: "offline", title: "The console is not responding", advice: message };
    case "invalid":
      return { icon: "warning", title: "Invalid request", advice: message };
    case "compacted":
      return { icon: "clock", title: "Compacted", advice: message };
    default:
      return { icon: "critical", title: "The request failed", advice: message };
  }
}
