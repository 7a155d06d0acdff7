/** A repository whose writes need a permission first. */
import type { ObjectStore } from "../store/object-store.ts";

/** @param admit - rejects if an object of that size must not be written. */
export function guardedStore(store: ObjectStore, admit: (bytes: number) => Promise<void>): ObjectStore {
  const put: ObjectStore["put"] = async (key, body, signal) => {
    // A note has one byte, and may be the only record of a mismatch.
    if (body.size > 1) await admit(body.size);
    return store.put(key, body, signal);
  };
  return new Proxy(store, {
    get(target, name: keyof ObjectStore): unknown {
      const member: unknown = name === "put" ? put : Reflect.get(target, name);
      return typeof member === "function" ? member.bind(target) : member;
    },
  });
}
