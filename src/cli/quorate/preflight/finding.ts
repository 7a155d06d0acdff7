/** One line of the report of `quorate preflight`. */
export interface Finding {
  readonly verdict: "ok" | "warn" | "FAIL";
  readonly text: string;
}
