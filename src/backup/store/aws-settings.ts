/** Combines flags, AWS variables and AWS files, with the precedence of the AWS CLI. */
import { stat } from "node:fs/promises";
import { homedir } from "node:os";
import { join } from "node:path";
import { messageOf } from "../../base/errors.ts";
import { decodeUserText } from "../../base/user-text.ts";
import { loadUserBytes } from "../../platform/node/user-file.ts";
import { type AwsFile, parseAwsFile, type Section, unquote } from "./aws-files.ts";
import { checkEndpoint, checkRegion, type S3Options } from "./location.ts";

export interface AwsSettings {
  readonly target: AwsTarget;
  readonly credentials: CredentialSource;
  /** The path of each file, and text from which the SDK's simpler parser reads the same profiles. */
  readonly sdkFiles: readonly (readonly [string, string])[];
  /** The name of the selected profile in {@link sdkFiles}. */
  readonly sdkProfile: string;
}

export interface AwsTarget {
  /** Empty for Amazon S3. */
  readonly endpoint: string;
  readonly region: string;
  readonly isPathStyle: boolean;
  readonly caFile: string;
}

export type CredentialSource =
  | { readonly kind: "variables"; readonly keys: AwsKeys }
  /** `instance` is the last resort, when nothing is configured. `failure` is the message when the source fails. */
  | { readonly kind: "profile" | "process" | "web-identity" | "container" | "instance"; readonly failure: string };

export interface AwsKeys {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

interface LoadedFile extends AwsFile {
  readonly path: string;
  /** Why a file that exists could not be read. */
  readonly problem?: string;
}

const fileBytesMax = 1 << 20;
const keyNames = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token", "aws_security_token"];

/** Also cleans the AWS variables of this process, because the SDK reads some of them itself. @throws {Error} */
export async function loadAwsSettings(options: S3Options): Promise<AwsSettings> {
  cleanVariables();
  const [config, secrets] = await Promise.all([
    loadFile("config", variable("AWS_CONFIG_FILE")),
    loadFile("credentials", variable("AWS_SHARED_CREDENTIALS_FILE")),
  ]);
  const name = variable("AWS_PROFILE") || variable("AWS_DEFAULT_PROFILE") || "default";
  const profiles = mergeProfiles(config, secrets);
  const profile = profiles.get(name) ?? new Map<string, string>();
  const files = [config, secrets].filter((file) => file.profiles.has(name)).map(({ path }) => path);
  const where = `profile ${JSON.stringify(name)} in ${[...new Set(files)].join(" and ")}`;
  const searched = `${config.path} or ${secrets.path}`;
  const keys = keysOfVariables();
  const region = options.region || variable("AWS_REGION") || variable("AWS_DEFAULT_REGION");
  if (keys === undefined || region === "") checkFile(config, name);
  if (keys === undefined) checkFile(secrets, name);
  if (name !== "default" && files.length === 0)
    throw new Error(`the AWS profile ${JSON.stringify(name)} is not in ${searched}`);
  const usesVariables = keys !== undefined && profile.get("credential_source") !== "Environment";
  return {
    target: targetOf(options, profile, config, where),
    credentials: usesVariables ? { kind: "variables", keys } : sourceOf(profile, where, searched),
    // If both variables name one file, the later entry replaces the earlier one.
    sdkFiles: [
      [secrets.path, ""],
      [config.path, sdkText(profiles, config.others)],
    ],
    sdkProfile: sdkName(name),
  };
}

function variable(name: string): string {
  return process.env[name] ?? "";
}

/** An environment file for Docker or systemd may leave quotes, spaces or a carriage return. */
function cleanVariables(): void {
  for (const [name, value = ""] of Object.entries(process.env)) {
    if (!name.startsWith("AWS_")) continue;
    const cleaned = /_(FILE|BUNDLE)$/.test(name) ? expandPath(unquote(value)) : unquote(value);
    if (cleaned !== value) process.env[name] = cleaned;
  }
  // The SDK rejects a date that JavaScript cannot parse, although the keys may be valid.
  if (Number.isNaN(Date.parse(variable("AWS_CREDENTIAL_EXPIRATION")))) delete process.env["AWS_CREDENTIAL_EXPIRATION"];
}

function homeDirectory(): string {
  return variable("HOME") || homedir();
}

function expandPath(path: string): string {
  return path
    .replaceAll(/\$(?:(\w+)|\{(\w+)\})/g, (all, bare?: string, braced?: string) => process.env[bare ?? braced!] ?? all)
    .replace(/^~(?=\/)/, homeDirectory);
}

/** As in the CLI, anything but an existing regular file is an empty file. */
async function loadFile(kind: "config" | "credentials", given: string): Promise<LoadedFile> {
  const path = given || join(homeDirectory(), ".aws", kind);
  // A service often cannot enter its home directory, which matters only if a variable names the file.
  const isFile = await stat(path).then(
    (status) => status.isFile(),
    ({ code }: NodeJS.ErrnoException) => code === "EACCES" && given !== "",
  );
  try {
    const text = isFile ? decodeUserText(await loadUserBytes(path, fileBytesMax), path, /(^|\s)[#;].*/gm) : "";
    return { path, ...parseAwsFile(text, kind) };
  } catch (error) {
    return { path, ...parseAwsFile("", kind), problem: messageOf(error) };
  }
}

/** The message omits the line's text, which may be a secret. */
function checkFile({ path, problem, profiles, badLines }: LoadedFile, name: string): void {
  if (problem !== undefined) throw new Error(problem);
  const section = profiles.get(name);
  const line = badLines.get(section);
  if (line === undefined) return;
  const cause = section === undefined ? "is not below a section header such as [default]" : "is not `key = value`";
  throw new Error(`${path}: line ${line} ${cause}`);
}

function mergeProfiles(config: AwsFile, secrets: AwsFile): Map<string, Section> {
  const profiles = new Map(config.profiles);
  for (const [name, section] of secrets.profiles) {
    // Keys and their token come from one file.
    const hasKeys = section.has("aws_access_key_id");
    const inherited = [...(profiles.get(name) ?? [])].filter(([key]) => !hasKeys || !keyNames.includes(key));
    profiles.set(name, new Map([...inherited, ...section]));
  }
  // The CLI tries the keys of the credentials file, a process in either file, and then the keys of the config file.
  for (const [name, section] of profiles) {
    if (section.has("credential_process") && secrets.profiles.get(name)?.has("aws_access_key_id") !== true)
      profiles.set(name, new Map([...section].filter(([key]) => !keyNames.includes(key))));
  }
  return profiles;
}

function targetOf(options: S3Options, profile: Section, config: LoadedFile, where: string): AwsTarget {
  const setting = (variables: readonly string[], inProfile: string | undefined, check: (text: string) => void) => {
    const name = variables.find((each) => variable(each) !== "");
    const value = name === undefined ? (inProfile ?? "") : variable(name);
    try {
      check(value);
    } catch (cause) {
      throw new Error(`${name ?? where}: ${messageOf(cause)}`, { cause });
    }
    return value;
  };
  const configuredEndpoint = (): string => {
    const ignores = variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS") || profile.get("ignore_configured_endpoint_urls");
    if (ignores?.toLowerCase() === "true") return "";
    const services = profile.has("services") ? config.others.get(`services ${profile.get("services")}`) : new Map();
    if (services === undefined) throw new Error(`${where}: there is no section [services ${profile.get("services")}]`);
    // The last key is that of the CLI's endpoint plugin, which the guides of several providers use.
    const inProfile = services.get("s3.endpoint_url") ?? profile.get("endpoint_url") ?? profile.get("s3.endpoint_url");
    return setting(["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"], inProfile, checkEndpoint);
  };
  const endpoint = options.endpoint || configuredEndpoint();
  const addressing =
    options.addressing === "auto" ? (profile.get("s3.addressing_style") ?? "auto") : options.addressing;
  if (!["auto", "path", "virtual"].includes(addressing))
    throw new Error(`${where}: addressing_style is auto, path or virtual, not ${JSON.stringify(addressing)}`);
  const region = options.region || setting(["AWS_REGION", "AWS_DEFAULT_REGION"], profile.get("region"), checkRegion);
  return {
    endpoint,
    // Servers other than Amazon's usually accept us-east-1.
    region: region || "us-east-1",
    isPathStyle: addressing === "auto" ? endpoint !== "" : addressing === "path",
    caFile: options.caFile || variable("AWS_CA_BUNDLE") || expandPath(profile.get("ca_bundle") ?? ""),
  };
}

function keysOfVariables(): AwsKeys | undefined {
  const [accessKeyId, secretAccessKey] = [variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY")];
  if (accessKeyId === "") return undefined;
  if (secretAccessKey === "") throw new Error("AWS_ACCESS_KEY_ID is set, but AWS_SECRET_ACCESS_KEY is not");
  checkKeyId(accessKeyId, "AWS_ACCESS_KEY_ID");
  const sessionToken = variable("AWS_SESSION_TOKEN") || variable("AWS_SECURITY_TOKEN");
  return { accessKeyId, secretAccessKey, ...(sessionToken === "" ? {} : { sessionToken }) };
}

function checkKeyId(id: string, where: string): void {
  if (/[^!-~]|["']/.test(id)) throw new Error(`${where} holds a quote, a space or a character that is not ASCII`);
}

function sourceOf(profile: Section, where: string, searched: string): CredentialSource {
  const has = (...keys: string[]): boolean => keys.some((key) => profile.has(key));
  if (has("aws_access_key_id")) {
    checkKeyId(profile.get("aws_access_key_id")!, `${where}: aws_access_key_id`);
    if (!has("aws_secret_access_key")) throw new Error(`${where} has aws_access_key_id but no aws_secret_access_key`);
  }
  const isRole = has("role_arn") && has("source_profile", "credential_source", "web_identity_token_file");
  if (isRole || has("aws_access_key_id", "sso_session", "sso_start_url", "login_session"))
    return { kind: "profile", failure: `${where} gave no credentials: check its role, source profile or login` };
  if (has("credential_process"))
    return { kind: "process", failure: `the credential_process of ${where} failed or printed no valid credentials` };
  if (variable("AWS_WEB_IDENTITY_TOKEN_FILE") !== "")
    return { kind: "web-identity", failure: "AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN gave no credentials" };
  if (variable("AWS_CONTAINER_CREDENTIALS_FULL_URI") + variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") !== "")
    return { kind: "container", failure: "the container credential endpoint gave no credentials" };
  const advice = `set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, set aws_access_key_id and aws_secret_access_key in ${searched}, or check the role`;
  return { kind: "instance", failure: `no AWS credentials could be loaded: ${advice}` };
}

/** The SDK accepts few characters in a section's name. */
function sdkName(name: string): string {
  return name.replaceAll(/[^\w@+.:/-]/g, (character) => `%${character.charCodeAt(0).toString(16)}%`);
}

function sdkText(profiles: Map<string, Section>, others: Map<string, Section>): string {
  const sections = [...[...profiles].map(([name, keys]) => [`profile ${sdkName(name)}`, keys] as const), ...others];
  const line = ([key, value]: [string, string]): string =>
    `${key === "aws_security_token" ? "aws_session_token" : key}=${key === "source_profile" ? sdkName(value) : value}\n`;
  return sections.map(([header, keys]) => `[${header}]\n${[...keys].map(line).join("")}`).join("");
}
