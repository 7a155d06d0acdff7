/** `npm run release -- publish` with the real buildah, Helm and npm, against stand-ins for the registries and for gh. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, readFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { delimiter, join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { writeChart } from "../../scripts/release/chart.ts";
import { describeRelease } from "../../scripts/release/layout.ts";
import { imageTag } from "../../scripts/release/version.ts";
import { quorateVersion as version } from "../../src/embed/version.ts";
import { Repository, versionedPaths } from "../release/repository.ts";
import { CertificateAuthority } from "../support/certificates.ts";
import { removeFolder, root, temporaryFolder } from "../support/process.ts";
import { Registries } from "./registries.ts";
import { lacksRoot } from "./shell.ts";

const tag = `v${version}`;
const helmFolder = join(root, "node_modules/.cache/tools/helm/bin");

/** The workflow does not publish as root. */
const nobody = 65_534;
const asOrdinaryUser = ["setpriv", `--reuid=${nobody}`, `--regid=${nobody}`, "--clear-groups"];

/** Keeps the release in $HOME/is-draft. Its first upload fails, and leaves a draft. */
const gh = `#!/bin/sh
cd "$HOME"
case $2 in
  view) cat is-draft 2>/dev/null || { echo "release not found" >&2; exit 1; } ;;
  delete) [ "$(cat is-draft)" = true ] && rm is-draft ;;
  create)
    [ ! -e is-draft ] || exit 1
    echo true >is-draft
    [ -e arguments ] || { touch arguments; echo "upload failed" >&2; exit 1; }
    printf '%s\\n' "$@" >arguments; cat >notes; echo false >is-draft ;;
esac`;

/** Small files with the names and formats of a release. */
const writeFiles = `
  buildah() { command buildah --storage-driver vfs --root "$HOME/storage" --runroot "$HOME/run" "$@"; }
  mkdir -p release "$HOME/package"
  title=$PWD/release/quorate-${version}
  for arch in x64 arm64; do
    echo $arch >"$title-linux-$arch.tar.gz"
    touch release/quorate-tools-${version}-{linux-$arch.tar.gz,image-$arch.tar}
    container=$(buildah from scratch)
    buildah copy $container "$title-linux-$arch.tar.gz" /file
    buildah config --arch \${arch/x64/amd64} --label org.opencontainers.image.revision=$(git rev-parse HEAD) $container
    buildah commit --rm $container "oci-archive:$title-image-$arch.tar"
  done
  touch "$title.tar.gz" "$title.cdx.json"
  cp -r deploy/helm/quorate "$HOME/chart"
  echo "annotations: {org.opencontainers.image.revision: '$(git rev-parse HEAD)'}" >>"$HOME/chart/Chart.yaml"
  cd "$HOME"
  helm package chart && mv quorate-*.tgz "$title-chart.tgz"
  echo '{"name": "quorate", "version": "${version}"}' >package/package.json
  tar -czf "$title.tgz" package`;

test.skipIf(lacksRoot)("the published chart names the published image by default", () => {
  execFileSync("bash", [join(root, ".ci/install-tools"), "helm"], { stdio: "inherit" });
  const scratch = temporaryFolder();
  vi.stubEnv("PATH", [helmFolder, process.env["PATH"]].join(delimiter));
  onTestFinished(() => {
    vi.unstubAllEnvs();
    removeFolder(scratch);
  });
  const chart = join(scratch, "chart.tgz");
  writeChart(describeRelease(version, "0".repeat(40), "Owner/name", {}), chart, scratch);
  const helm = (...args: string[]): string => execFileSync(join(helmFolder, "helm"), args, { encoding: "utf8" });
  expect(helm("template", "db", chart)).toContain(`image: "ghcr.io/owner/name/etcd:${imageTag(version)}"`);
  expect(helm("template", "db", chart, "--set=image=other")).toContain('image: "other"');
  expect(helm("show", "values", chart)).toContain("# The manual is");
});

test.skipIf(lacksRoot)("a publication resumes after each failure, and never replaces what is published", async () => {
  execFileSync("bash", [join(root, ".ci/install-tools"), "buildah", "helm"], { stdio: "inherit" });
  using repository = new Repository(versionedPaths);
  repository.write(".gitignore", "/home\n/release\n");
  repository.write(
    "CHANGELOG.md",
    `## ${version} (2020-01-02)\n\n[A fix](docs/a.md#b).\n\n## 0.0.1 (2020-01-01)\n\nOld.\n`,
  );
  repository.git("tag", tag, repository.commit());
  const home = join(repository.folder, "home");
  repository.write("home/bin/gh", gh);
  chmodSync(join(home, "bin/gh"), 0o755);

  const authority = new CertificateAuthority(home);
  const pair = authority.sign("registry", { usage: ["serverAuth"], names: ["IP:127.0.0.1"] });
  const registries = new Registries("user:password");
  const server = createServer({ cert: readFileSync(pair.cert), key: readFileSync(pair.key) }, registries.listener);
  onTestFinished(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  repository.write("home/.npmrc", `//${host}/:_authToken=token\ncafile=${authority.cert}\nupdate-notifier=false\n`);
  const env = {
    HOME: home,
    PATH: [join(home, "bin"), helmFolder, process.env["PATH"]].join(delimiter),
    SSL_CERT_FILE: authority.cert,
    npm_config_registry: `https://${host}`,
    GITHUB_SERVER_URL: `https://${host}`,
    GITHUB_REPOSITORY: "owner/name",
    RELEASE_REGISTRY: `${host}/team`,
    RELEASE_REGISTRY_USER: "user",
    RELEASE_REGISTRY_PASSWORD: "password",
  };
  const bash = (script: string) =>
    execFileSync("bash", ["-ec", script], { cwd: repository.folder, env, stdio: "pipe" });
  bash(writeFiles);
  bash(`git config --global safe.directory "$PWD" && chmod -R a+rX . && chown -R ${nobody}:${nobody} home release`);
  const publish = (overrides = {}) =>
    repository.script("main", ["publish", `--tag=${tag}`], { ...env, ...overrides }, asOrdinaryUser);
  const expectFailure = async (error: string | RegExp, published: string[], overrides = {}): Promise<void> => {
    const { code, stderr } = await publish(overrides);
    expect(stderr).toMatch(error);
    expect(stderr).not.toContain("EACCES");
    expect(code).toBe(1);
    expect(registries.published).toEqual(published);
  };
  const image = `/v2/team/etcd/manifests/${imageTag(version)}`;
  const chart = `/v2/team/charts/quorate/manifests/${version}`;
  const all = [image, chart, "/quorate"];

  const githubOnly = {
    RELEASE_REGISTRY_USER: "",
    RELEASE_REGISTRY_PASSWORD: "",
    GITHUB_ACTOR: "user",
    GH_TOKEN: "password",
  };
  await expectFailure("set RELEASE_REGISTRY_USER", [], githubOnly);
  // A destination that cannot be read is not empty.
  for (const failing of [/^GET .*etcd/, /^(GET|HEAD) .*charts/, /^GET \/quorate/]) {
    registries.failing = failing;
    await expectFailure(/403|denied/, []);
  }
  registries.failing = /^PUT .*charts/;
  await expectFailure(/^npm run release: helm push/, [image]);
  registries.failing = /^PUT \/quorate/;
  await expectFailure(/^npm run release: npm publish/, [image, chart]);
  expect(existsSync(join(home, "is-draft"))).toBe(false);
  registries.failing = undefined;
  await expectFailure("upload failed", all);
  expect(await publish()).toMatchObject({ code: 0, stderr: "" });
  const repeated = await publish();
  expect(repeated).toMatchObject({ code: 0, stderr: "" });
  expect(repeated.stdout.match(/^already published/gm)).toHaveLength(4);
  expect(registries.published).toEqual(all);

  const manifests = ["amd64", "arm64"].map((architecture) => ({ platform: { architecture, os: "linux" } }));
  expect(registries.json(image)).toMatchObject({ manifests });
  expect(repository.read("home/notes")).toBe(`[A fix](https://${host}/owner/name/blob/${tag}/docs/a.md#b).`);
  const uploaded = repository.read("home/arguments").match(/(?<=^release\/).*/gm);
  const checked = String(bash("cd release && sha256sum --check SHA256SUMS")).match(/.+(?=: OK)/g) ?? [];
  expect(checked).toHaveLength(12);
  expect(uploaded?.toSorted()).toEqual([...checked, "SHA256SUMS"].toSorted());

  repository.write(`release/quorate-${version}.tgz`, "other sources");
  await expectFailure(`quorate@${version} is already published with sha512-`, all);
  repository.git("tag", "--force", tag, repository.commit());
  await expectFailure(`${imageTag(version)} is already published with`, all);
});
