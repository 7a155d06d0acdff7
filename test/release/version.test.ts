/** `npm run set-version`, and the checks of `npm run release` that precede any build. */
import { expect, test } from "vitest";
import { quorateVersion } from "../../src/embed/version.ts";
import { Repository, versionedPaths } from "./repository.ts";

const history = `## ${quorateVersion} (2020-01-01)\n\n- An earlier fix.\n`;

function unreleased(): Repository {
  const repository = new Repository(versionedPaths);
  repository.write("CHANGELOG.md", `# Changelog\n\n## Unreleased\n\n- A fix.\n\n${history}`);
  repository.write("docs/history.md", `Release ${quorateVersion} did this.\n`);
  repository.commit();
  return repository;
}

test("set-version changes every declaration and image tag, and nothing else", async () => {
  using repository = unreleased();
  expect(await repository.script("set-version", ["10.0.0", "--date=2030-02-03"])).toMatchObject({ code: 0 });
  const version = "10.0.0";
  expect(JSON.parse(repository.read("package.json"))).toMatchObject({ version });
  expect(JSON.parse(repository.read("package-lock.json"))).toMatchObject({ version, packages: { "": { version } } });
  expect(repository.git("diff", "--numstat", "package-lock.json")).toMatch(/^2\t2\t/);
  expect(repository.read("src/embed/version.ts")).toContain('quorateVersion = "10.0.0"');
  expect(repository.read("deploy/helm/quorate/Chart.yaml")).toContain("\nversion: 10.0.0\nappVersion: 10.0.0\n");
  const tags = repository.git("grep", "-hoE", "[0-9]-quorate\\.[0-9]+\\.[0-9]+\\.[0-9]+").split("\n");
  expect(new Set(tags.map((tag) => tag.slice(1)))).toEqual(new Set(["-quorate.10.0.0"]));
  expect(repository.read("CHANGELOG.md")).toBe(`# Changelog\n\n## 10.0.0 (2030-02-03)\n\n- A fix.\n\n${history}`);
  expect(repository.git("diff", "docs/history.md")).toBe("");
});

test("set-version changes nothing after bad input", async () => {
  using repository = unreleased();
  const expectError = async (args: string[], error: string): Promise<void> => {
    expect(await repository.script("set-version", args)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining(error),
    });
    expect(repository.git("status", "--porcelain")).toBe("");
  };
  await expectError([], "usage:");
  await expectError(["v10.0.0"], "not a version of the form X.Y.Z");
  await expectError([quorateVersion], "not higher than the current version");
  await expectError(["10.0.0", "--date=2030-02-30"], "not a date");
  repository.write("CHANGELOG.md", history);
  repository.commit();
  await expectError(["10.0.0"], 'is not "Unreleased"');
  repository.write("src/embed/version.ts", "");
  repository.commit();
  await expectError(["10.0.0"], "cannot find the version in src/embed/version.ts");
});

test("a release needs the version's tag on an unchanged tree", async () => {
  using repository = unreleased();
  const tag = `v${quorateVersion}`;
  const expectError = async (given: string, error: string): Promise<void> => {
    const result = await repository.script("main", ["native", `--tag=${given}`], { GITHUB_REPOSITORY: "owner/name" });
    expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining(error) });
  };
  await expectError("v10.0.0", "the tag v10.0.0 differs from the version");
  await expectError(tag, `HEAD does not have the tag ${tag}`);
  repository.git("tag", tag);
  await expectError(tag, "an earlier stage must write");
  repository.write("src/embed/version.ts", 'export const quorateVersion = "0.0.1";');
  await expectError(tag, "the working tree has changes");
  repository.git("tag", "--force", tag, repository.commit());
  await expectError(tag, `not at version ${quorateVersion}: src/embed/version.ts`);
});
