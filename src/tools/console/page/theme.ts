/** Light or dark: the system's preference unless the operator has chosen. */
import { createContext } from "preact";
import { useEffect, useState } from "preact/hooks";

export type Theme = "light" | "dark";

/** Canvas charts read their colours from the style sheet, and redraw when this changes. */
export const ThemeContext = createContext<Theme>("light");

const prefersDark = matchMedia("(prefers-color-scheme: dark)");

function applyTheme(): Theme {
  const isDark = (localStorage.getItem("theme") ?? (prefersDark.matches ? "dark" : "light")) === "dark";
  return (document.documentElement.dataset["theme"] = isDark ? "dark" : "light");
}

export function useTheme(): [Theme, () => void] {
  const [theme, setTheme] = useState(applyTheme);
  useEffect(() => {
    const update = (): void => setTheme(applyTheme());
    prefersDark.addEventListener("change", update);
    return () => prefersDark.removeEventListener("change", update);
  }, []);
  const toggle = (): void => {
    localStorage.setItem("theme", theme === "dark" ? "light" : "dark");
    setTheme(applyTheme());
  };
  return [theme, toggle];
}
