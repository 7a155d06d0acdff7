/**
 * Runs before every test file, and fixes the seed of property tests so that failures reproduce. `QUORATE_SEED=7 npm run
 * unit` generates other cases.
 */
import { configureGlobal } from "fast-check";
import { fullOr } from "./counts.ts";

configureGlobal({ seed: Number(process.env["QUORATE_SEED"] ?? 1), numRuns: fullOr(100, 25) });
