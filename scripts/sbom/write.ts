/** The build's step that writes the SBOM. The arguments are the folders of the bundled packages. */
import { createSbom, sbomPath, writeSbom } from "./document.ts";

writeSbom(sbomPath, createSbom(process.argv.slice(2)));
