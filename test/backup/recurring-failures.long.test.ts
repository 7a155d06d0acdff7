import { testRecurringFailures } from "./recurring-failures.ts";

testRecurringFailures();
