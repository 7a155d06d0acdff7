/**
 * Stands in for a running member while its metrics are registered and read. Every property and every call returns the
 * placeholder again; as a number it is 1, and as a collection it is not empty. Thus each metric yields a sample with its
 * label names, even one that a real member exports only after a failure.
 */
export const placeholder: never = new Proxy(() => {}, {
  apply: () => placeholder,
  get(_target, key) {
    const elements = [placeholder, placeholder];
    if (key === Symbol.toPrimitive) return () => 1;
    if (key === Symbol.iterator) return () => elements.values();
    if (key === "map" || key === "flatMap" || key === "filter") return elements[key].bind(elements);
    return placeholder;
  },
}) as never;
