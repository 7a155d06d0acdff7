/** The fields that select changes, with the meanings of the flags of `quorate changes`. */
import type { ChangeSelection } from "../../api.ts";
import { Toggle } from "../components/controls.tsx";
import { fromUtf8, utf8 } from "../format.ts";

interface Props {
  value: ChangeSelection;
  hasBackup: boolean;
  onChange: (selection: ChangeSelection) => void;
  onSubmit: (selection: ChangeSelection) => void;
}

export function SelectionForm({ value, hasBackup, onChange, onSubmit }: Props) {
  const field = (name: Exclude<keyof ChangeSelection, "showsAll">, label: string, placeholder: string) => (
    <label class={`field field-${name}`}>
      {label}
      <input
        spellcheck={false}
        autocomplete="off"
        placeholder={placeholder}
        value={name === "prefix" ? fromUtf8(value.prefix) : value[name]}
        onInput={({ currentTarget: { value: text } }) =>
          onChange({ ...value, [name]: name === "prefix" ? utf8(text) : text })
        }
      />
    </label>
  );
  return (
    <form
      class="selection"
      onSubmit={(event) => {
        event.preventDefault();
        onSubmit(value);
      }}
    >
      {field("since", "Since", hasBackup ? "20m ago, or a revision" : "Oldest revision")}
      {field("until", "Until", "Now")}
      {field("prefix", "Prefix or name", "All keys")}
      {field("namespace", "Namespace", "Any")}
      {field("kind", "Kind", "Any")}
      {field("manager", "Manager", "Any")}
      <div class="actions">
        <Toggle
          label="Routine writes"
          isOn={value.showsAll}
          onChange={(showsAll) => onChange({ ...value, showsAll })}
        />
        <button class="primary">Show changes</button>
      </div>
    </form>
  );
}
