/** One Chromium for a test file, and pages that fail their test on a script error or a policy violation. */
import axe from "axe-core";
import { type Browser, chromium, type Locator, type Page } from "playwright-core";
import { expect, onTestFinished } from "vitest";
import { defaultTimeoutMs } from "../support/process.ts";
import { findChromium } from "./install-programs.ts";

export function launchChromium(): Promise<Browser> {
  const executablePath = findChromium();
  if (executablePath === undefined) throw new Error("chromium is not on PATH: run .ci/install-tools chromium");
  const offline = ["--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic"];
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--no-first-run", ...offline] });
}

/** The page is closed at the end of the test. @param route - such as `keys?prefix=/a/`. */
export async function openPage(browser: Browser, url: string, route?: string): Promise<Page> {
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, reducedMotion: "reduce" });
  context.setDefaultTimeout(defaultTimeoutMs);
  const page = await context.newPage();
  const problems: string[] = [];
  page.on("pageerror", (error) => problems.push(error.message));
  page.on("dialog", (dialog) => problems.push(`a script opened a dialog: ${dialog.message()}`));
  page.on("request", (request) => {
    if (new URL(request.url()).origin !== new URL(url).origin) problems.push(`request to ${request.url()}`);
  });
  page.on("console", (message) => {
    // Chromium also logs each error response, which some tests provoke.
    if (message.type() === "error" && !message.text().startsWith("Failed to load")) problems.push(message.text());
  });
  onTestFinished(async () => {
    await context.close();
    expect(problems).toEqual([]);
  });
  await page.goto(url);
  if (route !== undefined) await navigate(page, route);
  return page;
}

export async function navigate(page: Page, route: string): Promise<void> {
  await page.evaluate(`location.hash = ${JSON.stringify(`#/${route}`)}`);
}

/** Waits until `text` is visible. */
export function shows(within: Page | Locator, text: string | RegExp): Promise<void> {
  return within.getByText(text).first().waitFor();
}

export function region(page: Page, name: string): Locator {
  return page.getByRole("region", { name, exact: true });
}

export function press(within: Page | Locator, name: string): Promise<void> {
  return within.getByRole("button", { name, exact: true }).click();
}

/** Runs all of axe's default rules in the current theme, and the contrast rule in the other. */
export async function expectAccessible(page: Page): Promise<void> {
  await page.evaluate(`window.axe || (() => { ${axe.source} })(), undefined`);
  const flipTheme = `{ const { dataset } = document.documentElement; dataset.theme = dataset.theme === "dark" ? "light" : "dark"; }`;
  for (const options of [{}, { runOnly: ["color-contrast"] }]) {
    const run = `axe.run(${JSON.stringify({ ...options, preload: false, resultTypes: ["violations"] })})`;
    const { violations } = await page.evaluate<axe.AxeResults>(run);
    expect(
      violations.flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html} ${node.failureSummary}`)),
    ).toEqual([]);
    await page.evaluate(flipTheme);
  }
}
