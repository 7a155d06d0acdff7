/** Under `CI=true`, fails a vitest run in which a test was skipped without a listed reason, and prints the listed skips. */
import { relative, sep } from "node:path";
import type { TestUserConfig } from "vitest/config";
import type { Reporter, TestCase, TestModule, Vitest } from "vitest/node";
import type { AllowedSkip } from "./allowed-skips.ts";

/** The part of vitest's configuration that enables the check. */
export function reportersFor(env: NodeJS.ProcessEnv, allowed: readonly AllowedSkip[]): TestUserConfig {
  return env["CI"] === "true" ? { reporters: ["default", new SkipCheck(allowed)] } : {};
}

class SkipCheck implements Reporter {
  readonly #allowed: readonly AllowedSkip[];
  #vitest!: Vitest;

  constructor(allowed: readonly AllowedSkip[]) {
    this.#allowed = allowed;
  }

  onInit(vitest: Vitest): void {
    this.#vitest = vitest;
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    const { config, logger } = this.#vitest;
    // A file whose hook failed reports its tests as skipped, and has failed the run already.
    const skipped = modules
      .filter((module) => module.ok())
      .flatMap((module) => [...module.children.allTests("skipped")]);
    for (const test of skipped.filter((each) => this.#isSelected(each))) {
      const file = relative(config.root, test.module.moduleId).replaceAll(sep, "/");
      const entry = this.#allowed.find(
        ({ files, names, applies }) => files.includes(file) && names?.test(test.fullName) !== false && applies(),
      );
      if (entry === undefined) {
        logger.error(`FAIL ${file} > ${test.fullName}: skipped without a reason in test/support/allowed-skips.ts`);
        process.exitCode = 1;
      } else {
        logger.log(`skipped ${file} > ${test.fullName}: ${entry.reason}`);
      }
    }
  }

  /** vitest also reports the tests that `--testNamePattern` excludes as skipped. */
  #isSelected(test: TestCase): boolean {
    return this.#vitest.config.testNamePattern?.test(test.fullName) ?? true;
  }
}
