/** The frame around the screens: navigation, connection, theme and keyboard shortcuts. */
import { useEffect, useRef, useState } from "preact/hooks";
import { counted } from "../../../base/counted.ts";
import type { Session } from "../api.ts";
import { AccessScreen } from "./access/access-screen.tsx";
import { ChangesScreen } from "./changes/changes-screen.tsx";
import { call } from "./client.ts";
import { Badge, IconButton } from "./components/controls.tsx";
import { Dialog } from "./components/dialog.tsx";
import { Loaded } from "./components/states.tsx";
import { KeysScreen } from "./keys/keys-screen.tsx";
import { LoadScreen } from "./load/load-screen.tsx";
import { OverviewScreen } from "./overview/overview-screen.tsx";
import { useQuery } from "./query.ts";
import { link, useRoute } from "./route.ts";
import { SpaceScreen } from "./space/space-screen.tsx";
import { ThemeContext, useTheme } from "./theme.ts";

const clusterScreens = [
  { name: "overview", title: "Overview", Screen: OverviewScreen },
  { name: "keys", title: "Keys", Screen: KeysScreen },
  { name: "changes", title: "Changes", Screen: ChangesScreen },
  { name: "load", title: "Load", Screen: LoadScreen },
  { name: "space", title: "Space", Screen: SpaceScreen },
  { name: "access", title: "Access", Screen: AccessScreen },
];
const snapshotScreens = clusterScreens.filter(({ name }) => name === "space");

const shortcuts = [
  ["/", "Search keys"],
  ["↑ ↓", "Move in a list"],
  ["Enter", "Open the folder or key"],
  ["←", "Go to the parent folder"],
  ["Esc", "Close a dialog"],
  ["?", "Show this list"],
];

export function App() {
  const route = useRoute();
  const [theme, toggleTheme] = useTheme();
  const [showsHelp, setShowsHelp] = useState(false);
  const session = useQuery("session", (signal) => call("session", {}, signal));
  const main = useRef<HTMLElement>(null);
  const screens = session.data?.snapshot === undefined ? clusterScreens : snapshotScreens;
  const current = screens.find(({ name }) => name === route.screen) ?? screens[0];
  useShortcuts(screens, () => setShowsHelp(true));
  useEffect(() => void (document.title = `${current.title} · quorate console`), [current]);
  return (
    <ThemeContext.Provider value={theme}>
      <header class="top-bar">
        <button class="skip" onClick={() => main.current?.focus()}>
          Skip to content
        </button>
        <span class="brand">
          <img src="/icon.svg" alt="" width="24" height="24" />
          quorate
        </span>
        <nav aria-label="Screens">
          {screens.map(({ name, title }) => (
            <a key={name} href={link(name)} aria-current={name === current.name ? "page" : undefined}>
              {title}
            </a>
          ))}
        </nav>
        {session.data && <SessionSummary {...session.data} />}
        <IconButton icon="keyboard" label="Keyboard shortcuts" onClick={() => setShowsHelp(true)} />
        <IconButton
          icon={theme === "dark" ? "sun" : "moon"}
          label={`Switch to the ${theme === "dark" ? "light" : "dark"} theme`}
          onClick={toggleTheme}
        />
      </header>
      <main ref={main} tabIndex={-1} class={`screen-${current.name}`}>
        <h1 class="visually-hidden">{current.title}</h1>
        <Loaded query={session}>{(data) => <current.Screen session={data} parameters={route.parameters} />}</Loaded>
      </main>
      {showsHelp && (
        <Dialog title="Keyboard shortcuts" isNarrow onClose={() => setShowsHelp(false)}>
          <dl class="shortcuts">
            {[
              [screens.map((_, at) => at + 1).join(" "), screens.map(({ title }) => title).join(", ")],
              ...shortcuts,
            ].map(([keys, action]) => (
              <div key={keys}>
                <dt>
                  {keys.split(" ").map((key) => (
                    <kbd key={key}>{key}</kbd>
                  ))}
                </dt>
                <dd>{action}</dd>
              </div>
            ))}
          </dl>
        </Dialog>
      )}
    </ThemeContext.Provider>
  );
}

function SessionSummary({ endpoints, user, allowsWrites, snapshot }: Session) {
  return (
    <div class="session">
      <span title={endpoints.join("\n")}>
        {user !== undefined && `${user} · `}
        {snapshot ?? (endpoints.length === 1 ? endpoints[0] : counted(endpoints.length, "endpoint"))}
      </span>
      {allowsWrites ? <Badge tone="warning">Writes allowed</Badge> : <Badge>Read-only</Badge>}
    </div>
  );
}

function useShortcuts(screens: readonly { name: string }[], showHelp: () => void): void {
  useEffect(() => {
    const onKeyDown = (event: KeyboardEvent): void => {
      const isTyping = event.target instanceof Element && event.target.closest("input, textarea, select") !== null;
      if (isTyping || event.ctrlKey || event.metaKey || event.altKey || document.querySelector("dialog[open]")) return;
      const search = document.querySelector<HTMLInputElement>("input[type=search]");
      const screen = screens.find((_, at) => event.key === `${at + 1}`);
      if (screen !== undefined) location.hash = link(screen.name);
      else if (event.key === "?") showHelp();
      else if (event.key === "/" && search !== null) search.focus();
      else return;
      event.preventDefault();
    };
    addEventListener("keydown", onKeyDown);
    return () => removeEventListener("keydown", onKeyDown);
  }, [screens]);
}
