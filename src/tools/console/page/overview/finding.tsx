/** A finding of `quorate doctor`, with its evidence and the steps of its remedy. */
import type { Finding, Step } from "../../../diagnosis/types.ts";
import { Badge, Command, type Tone } from "../components/controls.tsx";

const risks: Readonly<Record<Step["risk"], readonly [Tone, string]>> = {
  none: ["good", "safe"],
  low: ["neutral", "low risk"],
  disruptive: ["warning", "disruptive"],
  destructive: ["critical", "destructive"],
};

export function FindingView({ severity, summary, evidence, advice, steps, isFirst }: Finding & { isFirst: boolean }) {
  return (
    <details class="finding" open={severity === "critical" || (isFirst && severity === "warning")}>
      <summary>
        <Badge tone={severity}>{severity}</Badge>
        <h3>{summary}</h3>
      </summary>
      <div class="finding-body">
        <ul>
          {evidence.map((line, index) => (
            <li key={index}>{line}</li>
          ))}
        </ul>
        <p>{advice}</p>
        <ol class="steps" aria-label="Steps, least destructive first">
          {steps.map((step, index) => (
            <StepView key={index} {...step} />
          ))}
        </ol>
      </div>
    </details>
  );
}

/** The consequence precedes the commands, so that it is read before they are copied. */
function StepView({ action, risk, consequence, host, commands }: Step) {
  const [tone, label] = risks[risk];
  return (
    <li>
      <p>
        <strong>{action}</strong> <Badge tone={tone}>{label}</Badge>
      </p>
      <p class="muted">
        {/* The browser may run on another machine than the console. */}
        On <strong>{host === "this machine" ? "the console's machine" : host}</strong>. {consequence}
      </p>
      {commands.map((command) => (
        <Command key={command} text={command} />
      ))}
    </li>
  );
}
