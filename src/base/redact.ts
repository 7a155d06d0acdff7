/** Redacts secrets from arguments, environment variables and URLs before they are logged, listed or served over HTTP. */

/** Flags whose value is a secret, rather than the path of a secret. */
const secretFlag = /^((dest-|discovery-|new-user-)?password|auth-jwt-token|discovery-token)$/;
/** Flags that take `NAME:PASSWORD`. */
const userFlag = /^(dest-|discovery-)?user$/;
/** Flags that take URLs with or without a scheme. */
const endpointFlag = /^(discovery-)?endpoints$/;
/** Also matches variables that etcd does not read: some images pass `ETCD_ROOT_PASSWORD` to their entrypoint script. */
const secretVariable = /PASSWORD|PASSWD|SECRET|CREDENTIAL|JWT_TOKEN/i;
/**
 * The `user:password@` of a URL. A password may contain characters that are invalid in a URL, so this matches up to the
 * last `@`.
 */
const userInfo = /(:\/\/)(?:(?!:\/\/)[^\s"])*@/g;
/** Within one argument, a password may also contain spaces and quotes. */
const argumentUserInfo = /(?<=:\/\/)(?:(?!:\/\/).)*(?=@)/gs;
const endpointUserInfo = /(?<=^|:\/\/)(?:(?!:\/\/).)*(?=@)/gs;
const hidden = "xxxxx";

/** Replaces a secret. */
export type Mask = (secret: string) => string;

/**
 * Redacts secrets in both `--flag=value` and `--flag value`, for the flags of all programs. It does not parse the command line,
 * so it also redacts one that is invalid.
 */
export function redactArguments(args: readonly string[], mask: Mask = () => hidden): string[] {
  return args.map((argument, index) => {
    const value = redactValue(/^--?([\w-]+)$/.exec(args[index - 1] ?? "")?.[1], argument, mask);
    return value.replace(/^(--?([\w-]+)=)(.*)/s, (_, head: string, flag: string, given: string) => {
      return head + redactValue(flag, given, mask);
    });
  });
}

function redactValue(flag = "", value: string, mask: Mask): string {
  if (secretFlag.test(flag)) return mask(value);
  if (userFlag.test(flag)) return redactPassword(value, mask);
  const credentials = endpointFlag.test(flag) ? endpointUserInfo : argumentUserInfo;
  return value.replace(credentials, (secret) => mask(secret));
}

/** Redacts the password of `NAME:PASSWORD`. */
export function redactPassword(credentials: string, mask: Mask): string {
  return credentials.replace(/(?<=:).*/s, (secret) => mask(secret));
}

export function redactVariable(name: string, value: string): string {
  return secretVariable.test(name) ? hidden : redactUrls(value);
}

/** Redacts the user and password of every URL in `text`, which may be a whole log line. */
export function redactUrls(text: string): string {
  return text.includes("@") ? text.replace(userInfo, `$1${hidden}@`) : text;
}
