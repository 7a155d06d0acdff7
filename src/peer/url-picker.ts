/** Picks the peer URL to try. After a failure it moves on to the next URL in the list. */
import { assert } from "../base/assert.ts";
import { Url } from "../base/url.ts";
import { trimSpace } from "../membership/peer-urls.ts";

export class UrlPicker {
  /** The URLs as they were given. */
  texts: readonly string[];
  #urls: readonly Url[];
  #picked = 0;

  /** @param urls - at least one. */
  constructor(urls: readonly string[]) {
    this.texts = urls;
    this.#urls = parse(urls);
  }

  update(urls: readonly string[]): void {
    this.texts = urls;
    this.#urls = parse(urls);
    this.#picked = 0;
  }

  pick(): Url {
    return this.#urls[this.#picked];
  }

  /** Reports that `url` failed. Repeated reports of the same failure advance only once. */
  unreachable(url: Url): void {
    if (url === this.#urls[this.#picked]) this.#picked = (this.#picked + 1) % this.#urls.length;
  }
}

function parse(urls: readonly string[]): Url[] {
  assert(urls.length > 0, "a peer has a URL");
  return urls.map(peerUrlOf);
}

/** An unreachable URL: port 0 has no listener, and `.invalid` never resolves. */
const nowhere = Url.parse("http://nowhere.invalid:0");

/** The URL is already committed, and an older release may have accepted one that no longer parses. */
export function peerUrlOf(text: string): Url {
  try {
    return Url.parse(trimSpace(text));
  } catch {
    return nowhere;
  }
}
