/** The entry point of a tenant's load process. */
import { runTenant, type TenantJob } from "./tenant-load.ts";

await runTenant(JSON.parse(process.argv[2]) as TenantJob);
