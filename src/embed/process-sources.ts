/** Provides process-level data for the member's statistics: resource usage, certificates and metrics. */
import { printableText } from "../base/printable-text.ts";
import { readExpiry } from "../platform/node/certificate-expiry.ts";
import { processUsage } from "../platform/node/process-usage.ts";
import type { ProcessSources } from "../server/statistics/member-statistics.ts";
import type { CertificateFile } from "../wire/gen/quoratepb/statistics.ts";
import type { FlagValues } from "./settings/flags.ts";

const certificateFlags = [
  "cert-file",
  "client-cert-file",
  "trusted-ca-file",
  "peer-cert-file",
  "peer-client-cert-file",
  "peer-trusted-ca-file",
] as const;

export function processSources(values: FlagValues, metricsText: ProcessSources["metricsText"]): ProcessSources {
  return { usage: processUsage, certificates: () => certificateFiles(values), metricsText };
}

/** Reads the files each time, as the listeners reload them. */
async function certificateFiles(values: FlagValues): Promise<CertificateFile[]> {
  const files: CertificateFile[] = [];
  for (const flag of certificateFlags) {
    const path = values[flag];
    if (path === "") continue;
    const expiry = await readExpiry(path, flag.endsWith("ca-file") ? "authorities" : "chain");
    if (expiry !== undefined)
      files.push({ flag, path, notAfter: expiry.notAfter, subject: printableText(expiry.subject) });
  }
  return files;
}
