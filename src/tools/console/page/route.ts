/** The page's location is in the URL fragment, such as `#/keys?prefix=/registry/`, so that key names reach no log. */
import { useEffect, useState } from "preact/hooks";
import type { ByteString } from "../api.ts";
import { takeToken } from "./client.ts";

export interface Route {
  readonly screen: string;
  readonly parameters: URLSearchParams;
}

export function useRoute(): Route {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const update = (): void => (takeToken() ? location.reload() : setHash(location.hash));
    addEventListener("hashchange", update);
    update();
    return () => removeEventListener("hashchange", update);
  }, []);
  const [, screen = "overview", query = ""] = /^#\/(\w+)(?:\?(.*))?$/.exec(hash) ?? [];
  return { screen, parameters: new URLSearchParams(query) };
}

/** Empty parameters are left out. */
export function link(screen: string, parameters: Readonly<Record<string, string>> = {}): string {
  const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => value !== "")).toString();
  return `#/${screen}${query === "" ? "" : `?${query.replaceAll("%2F", "/")}`}`;
}

export function prefixLink(prefix: ByteString): string {
  return link("keys", { prefix });
}

export function keyLink(key: ByteString): string {
  return link("keys", { prefix: folderOf(key), key });
}

/** A leading slash is not a folder. */
export function folderOf(key: ByteString): ByteString {
  const slash = key.lastIndexOf("/");
  return slash > 0 ? key.slice(0, slash + 1) : "";
}
