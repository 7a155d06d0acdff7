/**
 * YAML values in a configuration file, and their meaning for each type of setting. test/interop/config-file.test.ts
 * compares the table with upstream etcd.
 */

/** A value that upstream etcd rejects but quorate accepts, because it is unambiguous. */
export interface Plain {
  readonly plain: unknown;
}

/** Both upstream etcd and quorate reject the value. */
export const refused = Symbol("refused");

const plain = (value: unknown): Plain => ({ plain: value });

export interface Spelling {
  /** The YAML text after the key's colon, including leading whitespace. */
  readonly written: string;
  /** The result for `initial-cluster-token`. */
  readonly text: unknown;
  /** The result for `pre-vote`. */
  readonly bool: unknown;
  /** The result for `max-wals`. */
  readonly count: unknown;
  /** The result for `downgrade-check-time`, in milliseconds. */
  readonly duration: unknown;
}

const table: readonly (readonly [written: string, text: unknown, bool: unknown, count: unknown, duration: unknown])[] =
  [
    [" 8", plain("8"), refused, 8, 0.000008],
    [" 08", plain("08"), refused, 8, 0.000008],
    [" 0100", plain("0100"), refused, 64, 0.000064],
    [" 0o100", plain("0o100"), refused, 64, 0.000064],
    [" 0x1F", plain("0x1F"), refused, 31, 0.000031],
    [" 0b11", plain("0b11"), refused, 3, 0.000003],
    [" 1_000", plain("1_000"), refused, 1000, 0.001],
    [" 1:30", "1:30", refused, refused, refused],
    [" 5.0", plain("5.0"), refused, 5, 0.000005],
    [" 1.5", plain("1.5"), refused, refused, refused],
    [" 1e1", plain("1e1"), refused, 10, 0.00001],
    [" +5", plain("+5"), refused, 5, 0.000005],
    [" -5", plain("-5"), refused, refused, -0.000005],
    [" .inf", plain(".inf"), refused, refused, refused],
    [" .5", plain(".5"), refused, refused, refused],
    [" 0", plain("0"), plain(false), 0, 0],
    [" 1__0", plain("1__0"), refused, 10, 0.00001],
    [" 18446744073709551615", plain("18446744073709551615"), refused, 9007199254740991, refused],
    [" 9223372036854775807", plain("9223372036854775807"), refused, 9007199254740991, 9223372036854.775],
    [" true", plain("true"), true, refused, refused],
    [" tRUE", "tRUE", plain(true), refused, refused],
    [" yes", plain("yes"), true, refused, refused],
    [" y", plain("y"), true, refused, refused],
    [" n", plain("n"), false, refused, refused],
    [" off", plain("off"), false, refused, refused],
    [" t", "t", plain(true), refused, refused],
    [" 1", plain("1"), plain(true), 1, 0.000001],
    [" null", "etcd-cluster", true, 5, 5000],
    [" ~", "etcd-cluster", true, 5, 5000],
    [" NULL", "etcd-cluster", true, 5, 5000],
    ["", "etcd-cluster", true, 5, 5000],
    [" 2024-01-01", "2024-01-01", refused, refused, refused],
    [" 2024-01-01 10:00:00", "2024-01-01 10:00:00", refused, refused, refused],
    [" 5s", "5s", refused, refused, plain(5000)],
    [" 100ms", "100ms", refused, refused, plain(100)],
    [" 1h30m", "1h30m", refused, refused, plain(5400000)],
    [' "8"', "8", refused, plain(8), refused],
    [' "0100"', "0100", refused, plain(64), refused],
    [' "yes"', "yes", plain(true), refused, refused],
    [' "true"', "true", plain(true), refused, refused],
    [' "5s"', "5s", refused, refused, plain(5000)],
    [' ""', "", refused, refused, refused],
    [" '~'", "~", refused, refused, refused],
    [" word", "word", refused, refused, refused],
    [" [a]", refused, refused, refused, refused],
    [" []", refused, refused, refused, refused],
    [" {a: 1}", refused, refused, refused, refused],
    [" !!str 8", "8", refused, plain(8), refused],
    [' !!int "8"', plain("8"), refused, 8, 0.000008],
    [' !!bool "yes"', plain("yes"), true, refused, refused],
    [" !local 8", "8", refused, plain(8), refused],
    [" !!binary YWI=", "ab", refused, refused, refused],
    [" !!int x", refused, refused, refused, refused],
    [" |\n  8", "8\n", refused, plain(8), refused],
    [" |\n  yes", "yes\n", plain(true), refused, refused],
    [" >-\n  5s", "5s", refused, refused, plain(5000)],
    [" 8 # comment", plain("8"), refused, 8, 0.000008],
    [" 8#no", "8#no", refused, refused, refused],
    [' "a" # b', "a", refused, refused, refused],
    [" \t8", plain("8"), refused, 8, 0.000008],
    [" a: b", refused, refused, refused, refused],
    [" - a", refused, refused, refused, refused],
    [" @a", plain("@a"), refused, refused, refused],
    [" %a", plain("%a"), refused, refused, refused],
    [" *", plain("*"), refused, refused, refused],
    [" *a", refused, refused, refused, refused],
    [" -", refused, refused, refused, refused],
    [' "\\x41"', "A", refused, refused, refused],
    [" 'it''s'", "it's", refused, refused, refused],
    [" 1E2", plain("1E2"), refused, 100, 0.0001],
    [" Null", "etcd-cluster", true, 5, 5000],
    [" nULL", "nULL", refused, refused, refused],
    ["\n  8", plain("8"), refused, 8, 0.000008],
    [" 12h", "12h", refused, refused, plain(43200000)],
    [' "5000000000"', "5000000000", refused, plain(5000000000), refused],
    [" 5000000000", plain("5000000000"), refused, 5000000000, 5000],
    [" 5e9", plain("5e9"), refused, 5000000000, 5000],
  ];

export const spellings: readonly Spelling[] = table.map(([written, text, bool, count, duration]) => ({
  written,
  text,
  bool,
  count,
  duration,
}));
