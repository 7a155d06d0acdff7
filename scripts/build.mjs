// npm run build: bundles the programs, `quorate/testing` and `quorate/client` from src/ to dist/.
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { bundledFolders, licenceTexts } from "./bundle-options.mjs";
import { bundleLibraries } from "./bundle-libraries.mjs";
import { bundleTools } from "./bundle-tools.mjs";
import { root, run, sourcesDigest } from "./setup.mjs";

const sources = sourcesDigest();
const dist = join(root, "dist");
rmSync(dist, { recursive: true, force: true });
const metafiles = [...(await bundleTools()), ...(await bundleLibraries())];
const schemaLicence = `k8s.io/api and k8s.io/apimachinery (Apache-2.0)

The table of Kubernetes' message types is derived from these Go modules. Copyright The Kubernetes Authors.
They are licensed under the Apache License, Version 2.0, whose text is in this package's LICENSE file.
`;
const licences = [...licenceTexts(metafiles), schemaLicence];
writeFileSync(join(dist, "THIRD-PARTY-LICENSES.txt"), licences.join(`\n${"-".repeat(80)}\n\n`));
run(process.execPath, ["scripts/run-ts.mjs", "scripts/sbom/write.ts", ...bundledFolders(metafiles)]);
writeFileSync(join(dist, ".built"), sources);
