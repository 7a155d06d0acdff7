// npm run build: bundles the programs, `quorate/testing` and `quorate/client` from src/ to dist/.
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { bundledFolders, licenceTexts } from "./bundle-options.ts";
import { bundleLibraries } from "./bundle-libraries.ts";
import { bundleTools } from "./bundle-tools.ts";
import { commitPath, recordCommit, recordedCommit, root, run, sourcesDigest } from "./setup.ts";

const sources = sourcesDigest();
// The build context of the image has no .git, but may have a build of the same sources.
const earlierCommit = recordedCommit();
const dist = join(root, "dist");
rmSync(dist, { recursive: true, force: true });
const metafiles = [...(await bundleTools()), ...(await bundleLibraries())];
const schemaLicence = `k8s.io/api and k8s.io/apimachinery (Apache-2.0)

The table of Kubernetes' message types is derived from these Go modules. Copyright The Kubernetes Authors.
They are licensed under the Apache License, Version 2.0, whose text is in this package's LICENSE file.
`;
const licences = [...licenceTexts(metafiles), schemaLicence];
writeFileSync(join(dist, "THIRD-PARTY-LICENSES.txt"), licences.join(`\n${"-".repeat(80)}\n\n`));
run(process.execPath, ["scripts/sbom/write.ts", ...bundledFolders(metafiles)]);
// If a source changed during the build, the bundles may match no commit.
const isConsistent = sourcesDigest() === sources;
writeFileSync(commitPath, `${(isConsistent && earlierCommit) || "unknown"}\n`);
if (isConsistent) recordCommit();
writeFileSync(join(dist, ".built"), sources);
