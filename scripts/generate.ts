// Writes src/wire/gen from src/wire/proto: `npm run generate`, or `node scripts/generate.ts <root>` to write below another root.
// buf compiles the .proto files and runs ts-proto; both come with the development dependencies and need no network.
// It also writes schema.ts, which lists the fields of all requests and responses for the JSON gateway, and the
// descriptors with which tests convert messages to JSON.
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { root } from "./setup.ts";

const output = resolve(process.argv[2] ?? root);
const target = join(output, "src/wire/gen");
const options = [
  "forceLong=bigint", // keeps all 64 bits
  "snakeToCamel=keys",
  "outputJsonMethods=false",
  "importSuffix=.ts",
  "esModuleInterop=true",
  "outputServices=none", // the servers and clients have their own tables of methods
  "enumsAsLiterals=true", // no `enum`: erasable syntax only
];
const template = {
  version: "v2",
  plugins: [
    { local: [process.execPath, join(root, "node_modules/ts-proto/protoc-gen-ts_proto")], out: target, opt: options },
  ],
};

const work = mkdtempSync(join(tmpdir(), "quorate-generate-"));
try {
  const file = join(work, "buf.gen.json");
  writeFileSync(file, JSON.stringify(template));
  rmSync(target, { recursive: true, force: true });
  mkdirSync(target, { recursive: true });
  const buf = join(root, "node_modules/@bufbuild/buf/bin/buf");
  const input = join(root, "src/wire/proto");
  const runBuf = (...args: string[]) =>
    execFileSync(process.execPath, [buf, ...args], {
      cwd: work,
      env: { ...process.env, BUF_CACHE_DIR: join(work, "cache") },
      stdio: "inherit",
    });
  runBuf("generate", input, "--template", file);
  // These messages have hand-written codecs, in src/wire/raft, src/storage and src/grpc.
  for (const folder of ["raftpb", "snappb", "walpb", "grpc"]) rmSync(join(target, folder), { recursive: true });
  const image = join(work, "image.json");
  runBuf("build", input, "-o", image);
  writeFileSync(join(target, "schema.ts"), schemaModule(JSON.parse(readFileSync(image, "utf8"))));
  const descriptors = join(output, "test/fixtures/descriptors.json");
  mkdirSync(dirname(descriptors), { recursive: true });
  runBuf("build", input, "--as-file-descriptor-set", "--exclude-source-info", "-o", descriptors);
} finally {
  rmSync(work, { recursive: true, force: true });
}

/** The parts of protobuf's descriptors that the schema needs, as buf writes them in JSON. */
interface Scope {
  readonly messageType?: readonly Message[];
  readonly nestedType?: readonly Message[];
  readonly enumType?: readonly { name: string; value: readonly { name: string; number?: number }[] }[];
}

interface Message extends Scope {
  readonly name: string;
  readonly field?: readonly {
    name: string;
    number: number;
    label: string;
    type: string;
    typeName?: string;
    oneofIndex?: number;
  }[];
  readonly oneofDecl: readonly { name: string }[];
}

interface File extends Scope {
  readonly package: string;
  readonly service?: readonly {
    name: string;
    method: readonly Record<"name" | "inputType" | "outputType", string>[];
  }[];
}

/** The schema as text that is parsed on first use: two hundred messages would otherwise slow down every start. */
function schemaModule({ file: files }: { file: readonly File[] }): string {
  const messages = new Map<string, Message>();
  const enums = new Map<string, string>();
  const methods = new Map<string, string[]>();
  const short = (name: string) => name.replace(/^\./, "");
  const collect = (prefix: string, { messageType = [], nestedType = [], enumType = [] }: Scope) => {
    for (const entry of enumType) {
      enums.set(`${prefix}.${entry.name}`, entry.value.map(({ name, number = 0 }) => `${name}=${number}`).join(" "));
    }
    for (const entry of [...messageType, ...nestedType]) {
      messages.set(`${prefix}.${entry.name}`, entry);
      collect(`${prefix}.${entry.name}`, entry);
    }
  };
  for (const file of files) {
    collect(file.package, file);
    for (const { name, method } of file.service ?? []) {
      if (/^(grpc\.|quoratepb$)/.test(file.package)) continue; // the JSON gateway has none of these
      for (const entry of method)
        methods.set(`/${file.package}.${name}/${entry.name}`, [entry.inputType, entry.outputType].map(short));
    }
  }
  const fields = new Map<string, string>();
  const used = new Set<string>();
  const visit = (name: string) => {
    if (fields.has(name)) return;
    const message = messages.get(name)!;
    fields.set(name, "");
    const lines = (message.field ?? []).map((field) => {
      const kind = field.type.slice("TYPE_".length).toLowerCase();
      const type = field.typeName === undefined ? kind : short(field.typeName);
      if (kind === "message") visit(type);
      if (kind === "enum") used.add(type);
      const oneof = field.oneofIndex === undefined ? "" : ` ${message.oneofDecl[field.oneofIndex].name}`;
      return `${field.number} ${field.name} ${field.label === "LABEL_REPEATED" ? "*" : ""}${type}${oneof}`;
    });
    fields.set(name, lines.join(","));
  };
  for (const types of methods.values()) types.forEach(visit);
  const table = (name: string, type: string, what: string, entries: Iterable<[string, unknown]>) =>
    `/** ${what} */\nexport const ${name}: Readonly<Record<string, ${type}>> = {\n` +
    [...entries].map(([key, value]) => `  ${JSON.stringify(key)}: ${JSON.stringify(value)},\n`).join("") +
    "};\n";
  return [
    "// Code generated by scripts/generate.ts. DO NOT EDIT.\n",
    table("methodTypes", "readonly [request: string, response: string]", "Method path → its messages.", methods),
    table(
      "messageFields",
      "string",
      "Message → its fields, with commas between: number, name, type (`*` = repeated), name of its oneof.",
      [...fields].sort(),
    ),
    table(
      "enumValues",
      "string",
      "Enum → `NAME=number`, with blanks between.",
      [...enums].filter(([name]) => used.has(name)),
    ),
  ].join("\n");
}
