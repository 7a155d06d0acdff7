/** One tile per prefix, sized by bytes and divided into live data and history. A tile opens its keys. */
import { hierarchy, treemap, treemapSquarify } from "d3-hierarchy";
import { counted } from "../../../../base/counted.ts";
import type { Space, SpacePart, SpaceUsage } from "../../api.ts";
import { useWidth } from "../components/width.ts";
import { percent, size } from "../format.ts";
import { keyLink, prefixLink } from "../route.ts";

const height = 360;
const labelMin = { width: 48, height: 40 };
const detailWidthMin = 160;

export function bytesOf({ liveBytes, historyBytes }: SpaceUsage): number {
  return liveBytes + historyBytes;
}

export function partName({ name, isRemainder }: SpacePart): string {
  if (name === undefined) return "Other keys";
  return isRemainder ? `${name.text} (rest)` : name.text;
}

/** The attributes of an anchor. None for a file, whose keys cannot be opened. */
export function partLink(
  { snapshot }: Space,
  { name, isKey }: Pick<SpacePart, "name" | "isKey">,
): { href: string } | Record<string, never> {
  if (snapshot !== undefined) return {};
  return { href: (isKey ? keyLink : prefixLink)(name?.id ?? "") };
}

/** Without Kubernetes' common prefix, and with a line break allowed after each slash. */
function shortName(part: SpacePart) {
  const segments = partName(part)
    .replace(/^\/registry\/(?=[^ ])/, "")
    .split(/(?<=\/)/);
  return segments.flatMap((segment, index) => [segment, <wbr key={index} />]);
}

export function Treemap(space: Space) {
  const { parts, hasSizes } = space;
  const [element, width] = useWidth();
  const root = hierarchy<SpacePart | null>(null, (node) => (node === null ? parts : undefined)).sum((part) =>
    part === null ? 0 : hasSizes ? bytesOf(part) : part.keys,
  );
  const layout = treemap<SpacePart | null>().tile(treemapSquarify).size([width, height]).paddingInner(3).round(true);
  return (
    <div class="treemap" ref={element} style={{ height: `${height}px` }} aria-hidden="true">
      {layout(root).children?.map(({ data: part, x0, y0, x1, y1 }, index) => {
        if (part === null) return null;
        const historyShare = part.historyBytes / (bytesOf(part) || 1);
        const detail = hasSizes
          ? `${size(bytesOf(part))} · ${percent(historyShare)} history`
          : counted(part.keys, "key");
        const box = { left: `${x0}px`, top: `${y0}px`, width: `${x1 - x0}px`, height: `${y1 - y0}px` };
        // The table below has the same links for keyboards and screen readers.
        return (
          <a key={index} {...partLink(space, part)} tabIndex={-1} title={`${partName(part)}\n${detail}`} style={box}>
            <span class="history-part" style={{ height: `${historyShare * 100}%` }} />
            {x1 - x0 >= labelMin.width && y1 - y0 >= labelMin.height && (
              <span class="label">
                <strong>{shortName(part)}</strong>
                <span>{hasSizes && x1 - x0 < detailWidthMin ? size(bytesOf(part)) : detail}</span>
              </span>
            )}
          </a>
        );
      })}
    </div>
  );
}
