/** One version of a key in JSON output. */
import { asBuffer } from "../../../base/bytes.ts";
import type { ValueView } from "../../../tools/kubernetes/view.ts";
import type { KeyValue } from "../../../wire/gen/mvccpb/kv.ts";

export function valueFields({ createRevision, modRevision, version, lease }: KeyValue, view: ValueView): object {
  const { format, label, size, isCompressed, isMasked, problem, object, raw } = view;
  const content =
    object !== undefined
      ? { object }
      : format === "text" && !isMasked
        ? { text: view.text }
        : { valueBase64: raw && asBuffer(raw).toString("base64") };
  const position = { createRevision, modRevision, version, lease: lease === 0n ? undefined : lease.toString(16) };
  return { ...position, format, label, size, isCompressed, isMasked, problem, ...content };
}
