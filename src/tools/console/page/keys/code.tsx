/** Values and diffs with line numbers. Highlighting only wraps text in elements; nothing is parsed as markup. */
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { counted } from "../../../../base/counted.ts";
import type { Diff, Value } from "../../api.ts";
import { Notice } from "../components/states.tsx";

const linesPerStep = 2_000;
const highlightedCharactersMax = 1_000;
const signs = { context: " ", added: "+", removed: "−" };

export function Code({ text, syntax }: Pick<Value, "text" | "syntax">) {
  const [limit, setLimit] = useState(linesPerStep);
  const lines = text.replace(/\n$/, "").split("\n");
  return (
    <div class="code" role="group" aria-label="Value" tabIndex={0}>
      {lines.slice(0, limit).map((line, index) => (
        <div key={index} class="line" data-number={index + 1}>
          <code style={hangingIndent(line)}>{syntax === "plain" ? line : highlight(line)}</code>
        </div>
      ))}
      {lines.length > limit && (
        <button onClick={() => setLimit(limit + linesPerStep)}>
          Show more ({counted(lines.length - limit, "line")} left)
        </button>
      )}
    </div>
  );
}

/** A wrapped line continues at its own indentation. */
function hangingIndent(line: string) {
  const columns = /^ {0,40}/.exec(line)?.[0].length ?? 0;
  return { paddingLeft: `${columns}ch`, textIndent: `-${columns}ch` };
}

/** Colours `name: value` lines of YAML and indented JSON. */
function highlight(line: string): ComponentChildren {
  if (line.length > highlightedCharactersMax) return line;
  const match = /^( *(?:- )*)("[^"]*"|[^\s"'{[]\S*?):( .*|)$/.exec(line);
  if (match === null) return line;
  const [, indent, name, value] = match;
  const isLiteral = /^ (-?[\d.]+|true|false|null),?$/.test(value);
  return (
    <>
      {indent}
      <span class="token-name">{name}</span>:{isLiteral ? <span class="token-literal">{value}</span> : value}
    </>
  );
}

export function DiffView({ diff }: { diff: Diff }) {
  if (diff.hunks.length === 0) return <p class="empty">{diff.summary}</p>;
  return (
    <>
      {diff.isTruncated && <Notice tone="warning">The diff is too long to show in full.</Notice>}
      <div class="code" role="group" aria-label="Diff" tabIndex={0}>
        {diff.hunks.map((hunk, index) => (
          <Hunk key={index} {...hunk} />
        ))}
      </div>
    </>
  );
}

function Hunk({ oldStart, newStart, lines }: Diff["hunks"][number]) {
  let [oldNumber, newNumber] = [oldStart, newStart];
  return (
    <div class="hunk">
      {lines.map(({ type, text, lacksNewline }, index) => {
        const number = type === "removed" ? oldNumber : newNumber;
        if (type !== "added") oldNumber++;
        if (type !== "removed") newNumber++;
        return (
          <div key={index} class={`line ${type}`} data-number={number}>
            <span class="sign">{signs[type]}</span>
            <code style={hangingIndent(text)}>{text}</code>
            {lacksNewline && <span class="line-note">No newline at the end</span>}
          </div>
        );
      })}
    </div>
  );
}
