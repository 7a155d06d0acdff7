/** The parts of the public surface that the compiler knows. Unlike a sample run, types include the fields of rare outcomes. */
import { readFileSync } from "node:fs";
import { join, relative } from "node:path";
import { isBinaryExpression, isCallExpression, type Node } from "typescript/ast";
import { createFileSystemLayer } from "typescript/fs";
import { API, type Project, SymbolFlags, TypeFlags } from "typescript/sync";
import { jsonShapes, newWatchShape } from "../../../src/cli/etcdctl/printers/json-shapes.ts";
import type { Shape } from "../../../src/cli/shared/go-json.ts";
import * as client from "../../../src/client/api/index.ts";
import * as testing from "../../../src/testing/index.ts";
import { root } from "../../support/process.ts";
import { sourceFiles } from "./declared.ts";
import { Facts } from "./facts.ts";
import { TypeShapes } from "./type-shapes.ts";

const commandsFolder = "src/cli/quorate";
const libraries = [
  { library: "client", path: "src/client/api/index.ts", values: client },
  { library: "testing", path: "src/testing/index.ts", values: testing },
];
/** Types from other files are recorded by name: they are etcd's messages, or parts of the transport. */
const expandedSources = /\/src\/(client\/api|testing)\/|\/node_modules\//;
/** The exported types that callers construct. */
const inputTypes = /Options$|^(Comparison|Keys|Operation|Transaction)$/;

/** Removes the return types that hide the fields of a command's JSON, so that the compiler infers them. */
function withoutReturnTypes(path: string): string {
  return readFileSync(path, "utf8").replaceAll(/\): (?:object|Record<string, unknown>)(?= \{| =>)/g, ")");
}

function withProject(collect: (project: Project, facts: Facts) => void): Facts {
  const commands = sourceFiles(commandsFolder, ".ts").map((path) => join(root, path));
  const fileSystem = createFileSystemLayer(commands.map((path) => [path, withoutReturnTypes(path)]));
  const api = new API({ cwd: root });
  try {
    const facts = new Facts();
    collect(api.createSnapshot({ openProjects: [join(root, "tsconfig.json")], fileSystem }).getProjects()[0], facts);
    return facts;
  } finally {
    api.close();
  }
}

/** For `quorate`, the type of every value that a command serializes, named after the command's file. */
export function jsonOutput(): Facts {
  return withProject(({ program, checker }, facts) => {
    const shapes = new TypeShapes(checker, facts);
    for (const path of sourceFiles(commandsFolder, ".ts")) {
      const command = relative(commandsFolder, path).replace(/([/-](command|run))?\.ts$/, "");
      const visit = (node: Node): void => {
        // JSON that is only compared is not output.
        if (isBinaryExpression(node) && node.operatorToken.getText() === "===") return;
        if (isCallExpression(node) && /^(JSON\.stringify|jsonText)$/.test(node.expression.getText())) {
          const type = checker.getTypeAtLocation(node.arguments[0]);
          if ((type.flags & (TypeFlags.StringLike | TypeFlags.Unknown)) === 0) shapes.add(command, type);
        }
        node.forEachChild(visit);
      };
      visit(program.getSourceFile(join(root, path))!);
    }
    for (const [kind, shape] of Object.entries(jsonShapes)) addGoShape(facts, `etcdctl ${kind}`, shape);
    addGoShape(facts, "etcdctl 3.7 watch", newWatchShape);
  });
}

function addGoShape(facts: Facts, path: string, shape: Shape, ancestors: readonly Shape[] = []): void {
  if (ancestors.includes(shape)) return;
  for (const { name, keepZero, inline, shape: nested = [] } of shape) {
    if (inline !== true) facts.add(path, keepZero === true ? name : `${name}?`);
    const nestedPath = name === "header" ? "etcdctl header" : `${path}.${name}`;
    addGoShape(facts, inline === true ? path : nestedPath, nested, [...ancestors, shape]);
  }
}

export function libraryTypes(): Facts {
  return withProject(({ program, checker }, facts) => {
    const exported = libraries.flatMap(({ library, path, values }) =>
      checker
        .getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(join(root, path))!)!)
        .map((each) => ({
          library,
          name: each.name,
          isValue: each.name in values,
          symbol: (each.flags & SymbolFlags.Alias) === 0 ? each : checker.getAliasedSymbol(each),
        })),
    );
    const shapes = new TypeShapes(
      checker,
      facts,
      ({ id, declarations }) =>
        exported.some(({ symbol }) => symbol.id === id) || !expandedSources.test(declarations[0].path),
    );
    const { bin, exports } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as Record<string, object>;
    facts.add("package", ...Object.keys(bin), ...Object.keys(exports));
    for (const { library, name, isValue, symbol } of exported) {
      if ((symbol.flags & SymbolFlags.Type) !== 0)
        shapes.add(`${library} ${name}`, checker.getDeclaredTypeOfSymbol(symbol), inputTypes.test(name));
      if (isValue) shapes.add(`${library} value ${name}`, checker.getTypeOfSymbol(symbol));
    }
  });
}
