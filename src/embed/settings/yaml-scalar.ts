/**
 * Resolves unquoted scalars as upstream etcd does, by the YAML 1.1 rules of gopkg.in/yaml.v2: `yes` and `off` are
 * booleans, `0100` is 64, `1_000` is 1000; `1:30` and `2024-01-01` stay strings.
 *
 * @see sigs.k8s.io/yaml goyaml.v2/resolve.go
 */

export type ScalarValue = null | boolean | bigint | number | string;

const words = new Map<string, ScalarValue>([
  ...spellings(["y", "yes", "true", "on"], true),
  ...spellings(["n", "no", "false", "off"], false),
  ...spellings(["", "~", "null"], null),
  ...[".nan", ".NaN", ".NAN"].map((word) => [word, Number.NaN] as const),
  ...["", "+"].flatMap((sign) => spellings([".inf"], Number.POSITIVE_INFINITY, sign)),
  ...spellings([".inf"], Number.NEGATIVE_INFINITY, "-"),
]);

/** Each keyword in lowercase, capitalized and uppercase form. */
function spellings(list: readonly string[], value: ScalarValue, sign = ""): [string, ScalarValue][] {
  return list.flatMap((word) => {
    const capitalized = word.replace(/[a-z]/, (letter) => letter.toUpperCase());
    return [word, capitalized, word.toUpperCase()].map((spelling): [string, ScalarValue] => [sign + spelling, value]);
  });
}

const integer = /^([+-]?)(0[xX][0-9a-fA-F]+|0[bB][01]+|0[oO]?[0-7]+|0|[1-9][0-9]*)$/;
const decimal = /^[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?$/;
const int64Min = -(2n ** 63n);
const uint64Max = 2n ** 64n - 1n;

/** @returns a `bigint` for an integer, a `number` for any other number. */
export function resolveScalar(word: string): ScalarValue {
  const known = words.get(word);
  if (known !== undefined) return known;
  if (!/^[-+.0-9]/.test(word)) return word;
  const plain = word.replaceAll("_", "");
  if (!word.startsWith(".")) {
    const value = parseGoInteger(plain);
    if (value !== undefined && value >= int64Min && value <= uint64Max) return value;
  }
  // A number with a leading zero and an 8 or 9 is not octal, and is read as decimal.
  return decimal.test(plain) ? Number(plain) : word;
}

/** Go's `strconv.ParseInt(text, 0, ...)` without a limit: the prefixes 0x, 0b, 0o and 0. */
export function parseGoInteger(text: string): bigint | undefined {
  const match = integer.exec(text);
  if (match === null) return undefined;
  const [, sign, digits] = match;
  const magnitude = BigInt(/^0[0-7]+$/.test(digits) ? `0o${digits.slice(1)}` : digits);
  return sign === "-" ? -magnitude : magnitude;
}
