/** The Keys screen in Chromium, against one member. */
import type { Browser, Locator, Page } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { bytes, connect, get, put } from "../support/client.ts";
import { TestCluster } from "../support/cluster.ts";
import { secretValue } from "../support/console-data.ts";
import { ConsoleProcess } from "../support/console-process.ts";
import { expectAccessible, launchChromium, navigate, openPage, press, region, shows } from "./browser.ts";

let browser: Browser;
let cluster: TestCluster;
let client: Client;
let consoleProcess: ConsoleProcess;

beforeAll(async () => {
  [browser, cluster] = await Promise.all([launchChromium(), TestCluster.bootstrap([undefined])]);
  client = connect(cluster.members[0].endpoint);
  consoleProcess = await ConsoleProcess.start(client.endpoints, ["--allow-writes", "--command-timeout=60s"]);
});

afterAll(async () => {
  client.close();
  await Promise.all([browser.close(), consoleProcess.stop(), cluster.close()]);
});

const open = (query: string): Promise<Page> => openPage(browser, consoleProcess.url, `keys?${query}`);
const rows = (page: Page): Locator => page.getByRole("list", { name: "Keys", exact: true }).getByRole("link");
const focused = (page: Page, text: string): Promise<void> => page.locator(":focus", { hasText: text }).waitFor();

test("an empty cluster shows the empty state, and keys appear, change and disappear live", async () => {
  const page = await open("");
  await shows(page, "No keys here");
  await put(client, "greeting", "hello");
  await rows(page).click();
  await shows(region(page, "Details"), "hello");
  await put(client, "greeting", "goodbye");
  await shows(region(page, "Details"), "goodbye");
  await client.call(methods.deleteRange, { key: bytes("greeting") });
  await shows(page, "The key does not exist");
  await shows(page, "No keys here");
});

test("the tree has counts and pages, and finds keys by name or by path", async () => {
  await Promise.all(Array.from({ length: 230 }, (_, index) => put(client, `/many/items/${1000 + index}`, "")));
  const page = await open("prefix=/many/");
  await rows(page).filter({ hasText: "230 keys" }).click();
  await shows(rows(page), "1099");
  expect(await rows(page).count()).toBe(100);
  await press(page, "Next");
  await shows(rows(page), "1100");
  await press(page, "Next");
  await shows(rows(page), "1229");
  expect(await rows(page).count()).toBe(30);
  await press(page, "Previous");
  await shows(rows(page), "1199");
  await page.getByRole("link", { name: "All keys" }).click();
  await shows(rows(page), "/many/");
  await page.getByRole("searchbox").fill("S/122");
  await shows(rows(page), "/many/items/1220");
  expect(await rows(page).count()).toBe(10);
  await page.getByRole("searchbox").fill("nothing");
  await shows(page, "No matching keys");
  await page.getByRole("searchbox").fill("/many/items/1007");
  await shows(rows(page), "1007");
  expect(await rows(page).count()).toBe(1);
});

test("the keyboard alone reaches a value", async () => {
  for (const key of ["a/x", "b/first", "b/second"]) await put(client, `/typed/${key}`, `value of ${key}`);
  const page = await openPage(browser, consoleProcess.url);
  await region(page, "Members").waitFor();
  await page.keyboard.press("2");
  await page.getByRole("searchbox").waitFor();
  await page.keyboard.type("//typed/");
  await shows(rows(page), "b/");
  for (const key of ["ArrowDown", "ArrowDown", "Enter"]) await page.keyboard.press(key);
  await focused(page, "first");
  for (const key of ["End", "Enter"]) await page.keyboard.press(key);
  await shows(page, "value of b/second");
  await page.keyboard.press("ArrowLeft");
  await focused(page, "a/");
  await page.keyboard.press("?");
  await shows(page.getByRole("dialog"), "Search keys");
  await page.keyboard.press("Escape");
  await focused(page, "a/");
});

test("hostile keys and values stay text, and each opens its own value", async () => {
  const markup = "<img src=x onerror=alert(1)><svg onload=alert(2)>";
  const names: [name: Uint8Array | string, shown: string][] = [
    ["\x1b[2J\r\n", '"\\x1b[2J\\r\\n"'],
    ["#?&key=%2F+", "#?&key=%2F+"],
    ["..", ".."],
    [markup, `"${markup}"`],
    ["__proto__", "__proto__"],
    ["javascript:alert(3)", "javascript:alert(3)"],
    ["x".repeat(20_000), `${"x".repeat(500)}...`],
    ["\u202etxt.exe", '"\\u202etxt.exe"'],
    [Uint8Array.of(0xfe, 0), '"\\xfe\\x00"'],
    [Uint8Array.of(0xff, 0), '"\\xff\\x00"'],
  ];
  for (const [index, [name]] of names.entries()) {
    const key = Buffer.concat([bytes("/hostile/"), bytes(name)]);
    await client.call(methods.put, { key, value: bytes(`value ${index} ${markup} \x1b[31m \u202e`) });
  }
  const page = await open("prefix=/hostile/");
  await shows(page, "10 keys");
  expect(await rows(page).locator(".name").allTextContents()).toEqual(names.map(([, shown]) => shown));
  for (const index of names.keys()) {
    await rows(page).nth(index).click();
    await shows(page, `value ${index} ${markup} \\u001b[31m \\u202e`);
  }
  expect(await page.locator("main img, main [onload]").count()).toBe(0);
  expect(await page.evaluate("document.documentElement.scrollWidth <= innerWidth")).toBe(true);
});

test("a Secret is masked in its value, history and raw bytes until it is revealed", async () => {
  const key = "/registry/secrets/default/db";
  await put(client, key, secretValue("old-password"));
  await put(client, key, secretValue("new-password"));
  await put(client, `${key}2`, secretValue("other-password"));
  const page = await open(`prefix=/registry/secrets/default/&key=${key}`);
  const content = new RegExp(`-password|${btoa("old-password")}|${btoa("new-password")}`);
  for (const [tab, text] of Object.entries({ Value: "kind: Secret", Raw: "contain secrets", History: "(after)" })) {
    await press(page, tab);
    await shows(page, text);
    expect(await page.content()).not.toMatch(content);
  }
  await expectAccessible(page);
  await page.getByRole("switch", { name: "Reveal secrets" }).click();
  await shows(page.locator(".removed"), btoa("old-password"));
  await shows(page.locator(".added"), btoa("new-password"));
  await rows(page).last().click();
  await page.getByRole("switch", { name: "Reveal secrets", checked: false }).waitFor();
  await shows(page, "kind: Secret");
  expect(await page.content()).not.toMatch(content);
  await expectAccessible(page);
});

test("a key shows its lease, and the lease its keys", async () => {
  await client.call(methods.leaseGrant, { ID: 0xabcn, TTL: 7_000n });
  await put(client, "/leased/a", "", 0xabcn);
  const page = await open("key=/leased/a");
  await shows(page, /1 h \d+ min left/);
  await page.getByRole("link", { name: "0000000000000abc" }).click();
  await shows(region(page, "Key browser"), "1 lease");
  await shows(region(page, "Details"), "/leased/a");
  await expectAccessible(page);
});

test("a key is created, edited, deleted and restored, each after its diff", async () => {
  const page = await open("prefix=/edit/");
  const dialog = page.getByRole("dialog");
  const approve = async (line: string, text: string, verb: string): Promise<void> => {
    await shows(dialog.locator(line), text);
    await press(dialog, verb);
    await dialog.waitFor({ state: "detached" });
  };
  await press(page, "New key");
  await dialog.getByLabel("Key", { exact: true }).fill("/edit/é");
  await dialog.getByLabel("Value").fill("first");
  await press(dialog, "Review changes");
  await approve(".added", "first", "Save");
  expect(await get(client, "/edit/é")).toBe("first");
  await press(page, "Edit");
  await dialog.getByLabel("Value").fill("second");
  await press(dialog, "Review changes");
  await approve(".removed", "first", "Save");
  await shows(region(page, "Details"), "second");
  await press(page, "Delete");
  await approve(".removed", "second", "Delete");
  await shows(page, "The key does not exist");
  await press(page, "History");
  await page.getByRole("button", { name: /Created/ }).click();
  await press(page, "Restore this version");
  await approve(".added", "first", "Restore");
  expect(await get(client, "/edit/é")).toBe("first");
});

test("after a conflict, the editor shows the other value and keeps the typed text, which Escape does not discard", async () => {
  await put(client, "/race", "original");
  const page = await open("key=/race");
  const dialog = page.getByRole("dialog");
  await press(page, "Edit");
  await dialog.getByLabel("Value").fill("mine");
  await press(dialog, "Review changes");
  await shows(dialog.locator(".added"), "mine");
  await put(client, "/race", "theirs");
  await shows(region(page, "Details"), "theirs");
  await press(dialog, "Save");
  await shows(dialog, "The key has changed since it was loaded");
  expect(await get(client, "/race")).toBe("theirs");
  await shows(dialog.locator(".code"), "theirs");
  await expectAccessible(page);
  await press(dialog, "Back");
  for (let count = 0; count < 3; count++) await page.keyboard.press("Escape");
  await press(dialog, "Keep editing");
  expect(await dialog.getByLabel("Value").inputValue()).toBe("mine");
  await press(dialog, "Review changes");
  await press(dialog, "Keep my text and review");
  await shows(dialog.locator(".removed"), "theirs");
  await press(dialog, "Save");
  await dialog.waitFor({ state: "detached" });
  expect(await get(client, "/race")).toBe("mine");
});

test("a diff shows the removal of a final line feed", async () => {
  await put(client, "/newline", "hello\n");
  const page = await open("key=/newline");
  const dialog = page.getByRole("dialog");
  await press(page, "Edit");
  await dialog.getByLabel("Value").fill("hello");
  await press(dialog, "Review changes");
  await shows(dialog.locator(".added"), "No newline at the end");
  await page.keyboard.press("Escape");
  await press(dialog, "Discard");
  await dialog.waitFor({ state: "detached" });
  expect(await get(client, "/newline")).toBe("hello\n");
});

test("a write under /registry needs a second confirmation", async () => {
  await put(client, "/registry/example", "value");
  const page = await open("key=/registry/example");
  const dialog = page.getByRole("dialog");
  await press(page, "Delete");
  await press(dialog, "Delete");
  await shows(dialog, "bypasses the API server");
  expect(await dialog.getByRole("button", { name: "Delete" }).isDisabled()).toBe(true);
  expect(await get(client, "/registry/example")).toBe("value");
  await expectAccessible(page);
  await page.keyboard.type("registry\n");
  await shows(page, "The key does not exist");
});

test("the page needs the token, removes it from the address, and remembers the theme", async () => {
  const page = await openPage(browser, consoleProcess.origin);
  await shows(page, "Access token required");
  await page.goto(consoleProcess.url);
  await shows(page, "Writes allowed");
  expect(page.url()).not.toContain(consoleProcess.token);
  const background = (): Promise<string> => page.evaluate("getComputedStyle(document.documentElement).backgroundColor");
  const light = await background();
  await press(page, "Switch to the dark theme");
  await navigate(page, "keys");
  await page.reload();
  await shows(page, "No key selected");
  expect(await background()).not.toBe(light);
});
