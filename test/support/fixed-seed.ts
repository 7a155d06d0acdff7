/**
 * Runs before every test file, and fixes the seed of property tests so that failures reproduce. `QUORATE_SEED=7 npm run
 * unit` generates other cases.
 */
import { configureGlobal } from "fast-check";

configureGlobal({ seed: Number(process.env["QUORATE_SEED"] ?? 1) });
