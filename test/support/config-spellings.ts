/**
 * YAML values in a configuration file, and their meaning for each type of setting. test/interop/config-file.test.ts
 * compares the table with upstream etcd.
 */

/** A value that upstream etcd rejects but quorate accepts, because it is unambiguous. */
export interface Plain {
  readonly plain: unknown;
}

/** Both upstream etcd and quorate reject the value. */
export const rejected = Symbol("refused");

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
    [" 8", plain("8"), rejected, 8, 0.000008],
    [" 08", plain("08"), rejected, 8, 0.000008],
    [" 0100", plain("0100"), rejected, 64, 0.000064],
    [" 0o100", plain("0o100"), rejected, 64, 0.000064],
    [" 0x1F", plain("0x1F"), rejected, 31, 0.000031],
    [" 0b11", plain("0b11"), rejected, 3, 0.000003],
    [" 1_000", plain("1_000"), rejected, 1000, 0.001],
    [" 1:30", "1:30", rejected, rejected, rejected],
    [" 5.0", plain("5.0"), rejected, 5, 0.000005],
    [" 1.5", plain("1.5"), rejected, rejected, rejected],
    [" 1e1", plain("1e1"), rejected, 10, 0.00001],
    [" +5", plain("+5"), rejected, 5, 0.000005],
    [" -5", plain("-5"), rejected, rejected, -0.000005],
    [" .inf", plain(".inf"), rejected, rejected, rejected],
    [" .5", plain(".5"), rejected, rejected, rejected],
    [" 0", plain("0"), plain(false), 0, 0],
    [" 1__0", plain("1__0"), rejected, 10, 0.00001],
    [" 18446744073709551615", plain("18446744073709551615"), rejected, 9007199254740991, rejected],
    [" 9223372036854775807", plain("9223372036854775807"), rejected, 9007199254740991, 9223372036854.775],
    [" true", plain("true"), true, rejected, rejected],
    [" tRUE", "tRUE", plain(true), rejected, rejected],
    [" yes", plain("yes"), true, rejected, rejected],
    [" y", plain("y"), true, rejected, rejected],
    [" n", plain("n"), false, rejected, rejected],
    [" off", plain("off"), false, rejected, rejected],
    [" t", "t", plain(true), rejected, rejected],
    [" 1", plain("1"), plain(true), 1, 0.000001],
    [" null", "etcd-cluster", true, 5, 5000],
    [" ~", "etcd-cluster", true, 5, 5000],
    [" NULL", "etcd-cluster", true, 5, 5000],
    ["", "etcd-cluster", true, 5, 5000],
    [" 2024-01-01", "2024-01-01", rejected, rejected, rejected],
    [" 2024-01-01 10:00:00", "2024-01-01 10:00:00", rejected, rejected, rejected],
    [" 5s", "5s", rejected, rejected, plain(5000)],
    [" 100ms", "100ms", rejected, rejected, plain(100)],
    [" 1h30m", "1h30m", rejected, rejected, plain(5400000)],
    [' "8"', "8", rejected, plain(8), rejected],
    [' "0100"', "0100", rejected, plain(64), rejected],
    [' "yes"', "yes", plain(true), rejected, rejected],
    [' "true"', "true", plain(true), rejected, rejected],
    [' "5s"', "5s", rejected, rejected, plain(5000)],
    [' ""', "", rejected, rejected, rejected],
    [" '~'", "~", rejected, rejected, rejected],
    [" word", "word", rejected, rejected, rejected],
    [" [a]", rejected, rejected, rejected, rejected],
    [" []", rejected, rejected, rejected, rejected],
    [" {a: 1}", rejected, rejected, rejected, rejected],
    [" !!str 8", "8", rejected, plain(8), rejected],
    [' !!int "8"', plain("8"), rejected, 8, 0.000008],
    [' !!bool "yes"', plain("yes"), true, rejected, rejected],
    [" !local 8", "8", rejected, plain(8), rejected],
    [" !!binary YWI=", "ab", rejected, rejected, rejected],
    [" !!int x", rejected, rejected, rejected, rejected],
    [" |\n  8", "8\n", rejected, plain(8), rejected],
    [" |\n  yes", "yes\n", plain(true), rejected, rejected],
    [" >-\n  5s", "5s", rejected, rejected, plain(5000)],
    [" 8 # comment", plain("8"), rejected, 8, 0.000008],
    [" 8#no", "8#no", rejected, rejected, rejected],
    [' "a" # b', "a", rejected, rejected, rejected],
    [" \t8", plain("8"), rejected, 8, 0.000008],
    [" a: b", rejected, rejected, rejected, rejected],
    [" - a", rejected, rejected, rejected, rejected],
    [" @a", plain("@a"), rejected, rejected, rejected],
    [" %a", plain("%a"), rejected, rejected, rejected],
    [" *", plain("*"), rejected, rejected, rejected],
    [" *a", rejected, rejected, rejected, rejected],
    [" -", rejected, rejected, rejected, rejected],
    [' "\\x41"', "A", rejected, rejected, rejected],
    [" 'it''s'", "it's", rejected, rejected, rejected],
    [" 1E2", plain("1E2"), rejected, 100, 0.0001],
    [" Null", "etcd-cluster", true, 5, 5000],
    [" nULL", "nULL", rejected, rejected, rejected],
    ["\n  8", plain("8"), rejected, 8, 0.000008],
    [" 12h", "12h", rejected, rejected, plain(43200000)],
    [' "5000000000"', "5000000000", rejected, plain(5000000000), rejected],
    [" 5000000000", plain("5000000000"), rejected, 5000000000, 5000],
    [" 5e9", plain("5e9"), rejected, 5000000000, 5000],
  ];

export const spellings: readonly Spelling[] = table.map(([written, text, bool, count, duration]) => ({
  written,
  text,
  bool,
  count,
  duration,
}));
