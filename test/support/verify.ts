/** Every test runs with all self-checks enabled, unless `ETCD_VERIFY` is set. */
import { setVerify } from "../../src/base/assert.ts";
import { setPoisoning } from "../../src/base/buffer-pool.ts";

setVerify(process.env["ETCD_VERIFY"] ?? "all");
setPoisoning(true);
