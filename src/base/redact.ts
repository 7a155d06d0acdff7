/** Redacts secrets from arguments, environment variables and URLs before they are logged or served over HTTP. */

/** Flags whose value is a secret, rather than the path of a secret. */
const secretFlag = /^--?discovery-password(?:=|$)/;
/** Also matches variables that etcd does not read: some images pass `ETCD_ROOT_PASSWORD` to their entrypoint script. */
const secretVariable = /PASSWORD|PASSWD|SECRET|CREDENTIAL|JWT_TOKEN/i;
/**
 * The `user:password@` of a URL. A password may contain characters that are invalid in a URL, so this matches up to the
 * last `@`.
 */
const userInfo = /(:\/\/)(?:(?!:\/\/)[^\s"])*@/g;
const hidden = "xxxxx";

/** Redacts secrets in both `--flag=value` and `--flag value`. */
export function redactArguments(args: readonly string[]): string[] {
  return args.map((argument, index) => {
    if (secretFlag.test(argument)) return argument.includes("=") ? argument.replace(/=.*/s, `=${hidden}`) : argument;
    const before = index === 0 ? "" : args[index - 1];
    if (secretFlag.test(before) && !before.includes("=")) return hidden;
    return redactUrls(argument);
  });
}

export function redactVariable(name: string, value: string): string {
  return secretVariable.test(name) ? hidden : redactUrls(value);
}

/** Redacts the user and password of every URL in `text`, which may be a whole log line. */
export function redactUrls(text: string): string {
  return text.includes("@") ? text.replace(userInfo, `$1${hidden}@`) : text;
}
