/** Members that back up nothing, because their repository is encrypted and they have no age recipients. */
import type { Observation } from "../observation.ts";
import { listNames } from "../text.ts";
import type { Draft } from "./remedies.ts";

export function checkUnencrypted({ members }: Observation): Draft[] {
  const refused = members.filter(({ metrics }) => metrics?.value("quorate_backup_unencrypted_refused") === 1);
  const names = refused.map(({ name }) => name);
  if (names.length === 0) return [];
  return [
    {
      check: "stale-backup",
      severity: "critical",
      summary: `The backup repository is encrypted, so it accepts nothing from ${listNames(names)}`,
      members: names,
      evidence: names.map((name) => `${name} has no age recipients`),
      advice:
        "Restart each with --quorate-backup-age-recipients. To end the encryption, use --quorate-backup-allow-unencrypted instead.",
      steps: [],
    },
  ];
}
