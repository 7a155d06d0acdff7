import { expect, test } from "vitest";
import { withoutCredentials } from "./url-credentials.ts";

test.each([
  ["https://a:2380", "https://a:2380"],
  ["https://user:p@ss@a:2380", "https://a:2380"],
  ["http://user@[::1]:2380/", "http://[::1]:2380"],
  ["http://real:2380#@other:2380", "http://real:2380"],
  ["http://real:2380?x=@other:2380", "http://real:2380"],
  ["http://user:pa#ss@a:2380", "a:2380"],
  ["user:secret@a", "a"],
])("%s is shown as %s", (url, shown) => {
  expect(withoutCredentials(url)).toBe(shown);
});
