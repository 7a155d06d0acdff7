/** Describes TypeScript types by their structure, so that renaming or moving an internal type changes no fact. */
import {
  type Checker,
  type Signature,
  SignatureKind,
  type Symbol as TypeSymbol,
  SymbolFlags,
  type Type,
  TypeFlags,
} from "typescript/sync";
import type { ParameterDeclaration } from "typescript/ast";
import type { Facts } from "./facts.ts";

const isOptional = ({ flags }: TypeSymbol): boolean => (flags & SymbolFlags.Optional) !== 0;

export class TypeShapes {
  readonly #checker: Checker;
  readonly #facts: Facts;
  readonly #isNamed: (symbol: TypeSymbol) => boolean;
  readonly #ancestors = new Set<Type>();

  /** @param isNamed - selects the types that are referred to by name instead of being expanded, like the built-in ones. */
  constructor(checker: Checker, facts: Facts, isNamed: (symbol: TypeSymbol) => boolean = () => false) {
    this.#checker = checker;
    this.#facts = facts;
    this.#isNamed = isNamed;
  }

  /** @param isInput - callers construct the value, so a new required property is a change. */
  add(path: string, type: Type, isInput = false): void {
    const kind = this.#expand(path, type, isInput);
    if (kind !== "object") this.#facts.add(path, kind);
  }

  /** Adds the facts at and below `path`. @returns a summary such as `[object]|null`. */
  #describe(path: string, type: Type, isInput: boolean): string {
    if (this.#ancestors.has(type)) return "recursive";
    const typeArguments = type.isTypeReference() ? this.#checker.getTypeArguments(type) : type.getAliasTypeArguments();
    if (this.#checker.isArrayType(type)) return `[${this.#describe(`${path}[]`, typeArguments[0], isInput)}]`;
    const name = this.#checker.isTupleType(type) ? "tuple" : this.#nameOf(type);
    if (name !== undefined) {
      const described = typeArguments.map((each, index) => this.#describe(`${path}<${index}>`, each, isInput));
      return described.length === 0 || /^(Buffer|Uint8Array)$/.test(name) ? name : `${name}<${described.join()}>`;
    }
    this.#ancestors.add(type);
    const kind = this.#expand(path, type, isInput);
    this.#ancestors.delete(type);
    return kind;
  }

  #nameOf(type: Type): string | undefined {
    const symbol = type.getAliasSymbol() ?? type.getSymbol();
    if (symbol === undefined || symbol.name.startsWith("__")) return undefined;
    const isBuiltIn = type.getAliasSymbol() === undefined && symbol.declarations[0]?.path.includes("/node_modules/");
    return isBuiltIn || this.#isNamed(symbol) ? symbol.name : undefined;
  }

  #expand(path: string, type: Type, isInput: boolean): string {
    const checker = this.#checker;
    if (type.isUnionType()) {
      const kinds = type.getTypes().map((each) => this.#describe(path, each, isInput));
      return [...new Set(kinds)].sort().join("|");
    }
    if (type.isBooleanLiteralType()) return "boolean";
    if (type.isLiteralType()) {
      this.#facts.add(path, checker.typeToString(type));
      return typeof type.value;
    }
    if (checker.isArrayType(type)) return this.#describe(path, type, isInput);
    if ((type.flags & TypeFlags.NonPrimitive) !== 0) return "unknown";
    if (!type.isObjectType() && !type.isIntersectionType()) return checker.typeToString(type);

    this.#addProperties(path, type, isInput);
    for (const { valueType } of checker.getIndexInfosOfType(type))
      this.#facts.add(path, `* ${this.#describe(`${path}.*`, valueType, isInput)}`);
    const signatures = [SignatureKind.Call, SignatureKind.Construct].flatMap((kind) =>
      checker.getSignaturesOfType(type, kind),
    );
    for (const signature of signatures) this.#addSignature(`${path}()`, signature, isInput);
    return signatures.length > 0 ? "function" : "object";
  }

  #addProperties(path: string, type: Type, isInput: boolean): void {
    const required: string[] = [];
    for (const property of this.#checker.getPropertiesOfType(type)) {
      const isInternal = property.getJsDocTags(this.#checker).some(({ name }) => name === "internal");
      if (isInternal || /#|^prototype$/.test(property.name)) continue;
      // The name of a symbol-keyed property ends with an ID that differs between runs.
      const name = property.name.replace(/^__(@\w+)@\d+$/, "$1");
      if (!name.startsWith("@") && property.declarations[0]?.path.includes("/node_modules/")) continue;
      const kind = this.#describe(`${path}.${name}`, this.#checker.getTypeOfSymbol(property), isInput);
      if (kind !== "undefined") this.#facts.add(path, member(name, kind));
      if (!isOptional(property)) required.push(name);
    }
    if (isInput) this.#facts.add(path, `requires [${required.sort().join()}]`);
  }

  #addSignature(path: string, signature: Signature, isInput: boolean): void {
    let required = 0;
    for (const [index, parameter] of signature.getParameters().entries()) {
      const type = this.#checker.getTypeOfSymbol(parameter);
      this.#facts.add(path, member(`${index}`, this.#describe(`${path}.${index}`, type, !isInput)));
      const node = parameter.valueDeclaration?.resolve() as ParameterDeclaration | undefined;
      if ((node?.questionToken ?? node?.initializer ?? node?.dotDotDotToken) === undefined) required++;
    }
    const result = this.#describe(`${path}.result`, this.#checker.getReturnTypeOfSignature(signature), isInput);
    this.#facts.add(path, `requires ${required}`, `returns ${result}`);
  }
}

function member(name: string, kind: string): string {
  const defined = kind.replace(/\|undefined$/, "");
  return `${name}${defined === kind ? "" : "?"} ${defined}`;
}
