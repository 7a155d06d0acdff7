/** Small building blocks of all screens. */
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { pause } from "../query.ts";
import { Icon, type IconName } from "./icon.tsx";

/** Where `quorate doctor` starts to report a quota. */
export const nearlyFullShare = 0.8;

export type Tone = "neutral" | "good" | "info" | "warning" | "critical";

export function Badge({ tone = "neutral", children }: { tone?: Tone; children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

export function IconButton({ icon, label, onClick }: { icon: IconName; label: string; onClick: () => void }) {
  return (
    <button type="button" class="icon-button" aria-label={label} title={label} onClick={onClick}>
      <Icon name={icon} />
    </button>
  );
}

export function CopyButton({ text, label }: { text: string; label: string }) {
  const [isCopied, setCopied] = useState(false);
  const copy = async (): Promise<void> => {
    await navigator.clipboard.writeText(text);
    setCopied(true);
    await pause(1_500);
    setCopied(false);
  };
  return (
    <IconButton icon={isCopied ? "done" : "copy"} label={isCopied ? "Copied" : label} onClick={() => void copy()} />
  );
}

export function Command({ text }: { text: string }) {
  return (
    <div class="command">
      <code>{text}</code>
      <CopyButton text={text} label="Copy the command" />
    </div>
  );
}

interface ChoiceProps<Value> {
  label: string;
  options: readonly (readonly [Value, string])[];
  value: Value;
  onChange: (value: Value) => void;
  /** Why an option cannot be chosen, if so. */
  obstacleOf?: (value: Value) => string | undefined;
}

export function Choice<Value>({ label, options, value, onChange, obstacleOf }: ChoiceProps<Value>) {
  return (
    <div class="choice" role="group" aria-label={label}>
      {options.map(([option, text]) => (
        <button
          key={text}
          type="button"
          aria-pressed={option === value}
          disabled={obstacleOf?.(option) !== undefined}
          title={obstacleOf?.(option)}
          onClick={() => onChange(option)}
        >
          {text}
        </button>
      ))}
    </div>
  );
}

export function Toggle({ label, isOn, onChange }: { label: string; isOn: boolean; onChange: (isOn: boolean) => void }) {
  return (
    <button type="button" class="toggle" role="switch" aria-checked={isOn} onClick={() => onChange(!isOn)}>
      {label}
    </button>
  );
}

interface CardProps {
  title: string;
  hint?: string | undefined;
  actions?: ComponentChildren;
  children: ComponentChildren;
}

export function Card({ title, hint, actions, children }: CardProps) {
  return (
    <section class="card" aria-label={title}>
      <div class="card-head">
        <h2>{title}</h2>
        {hint !== undefined && <span class="muted">{hint}</span>}
        <div class="actions">{actions}</div>
      </div>
      {children}
    </section>
  );
}

export function Figures({ items }: { items: readonly (readonly [label: string, value: string, detail?: string])[] }) {
  return (
    <dl class="figures">
      {items.map(([label, value, detail]) => (
        <div key={label} class="card">
          <dt>{label}</dt>
          <dd>
            <strong>{value}</strong>
            <span class="muted">{detail}</span>
          </dd>
        </div>
      ))}
    </dl>
  );
}

/** A bar of coloured parts. It is decoration: the figures must also be given as text. */
export function Bar({ parts }: { parts: readonly (readonly [share: number, colour: string, title?: string])[] }) {
  return (
    <span class="bar" aria-hidden="true">
      {parts.map(([share, colour, title]) => (
        <span key={colour} class={colour} title={title} style={{ width: `${Math.min(1, share || 0) * 100}%` }} />
      ))}
    </span>
  );
}

/** The used part of a quota. A bar ends at 100 %, so its colour shows the state. */
export function QuotaBar({ share, colour }: { share: number; colour: string }) {
  return <Bar parts={[[share, share >= 1 ? "critical" : share >= nearlyFullShare ? "warning" : colour]]} />;
}

export function Legend({ items }: { items: readonly (readonly [colour: string, label: string])[] }) {
  return (
    <ul class="legend">
      {items.map(([colour, label]) => (
        <li key={colour}>
          <span class={`swatch ${colour}`} />
          {label}
        </li>
      ))}
    </ul>
  );
}
