/** Users and roles in a three-member cluster. */
import { afterEach, test } from "vitest";
import { checkUsersInCluster } from "../support/auth-cluster.ts";
import { TestCluster } from "../support/cluster.ts";

let cluster: TestCluster | undefined;
afterEach(async () => {
  await cluster?.close();
});

test("user changes and tokens from one member take effect immediately on the other members", async () => {
  cluster = await TestCluster.bootstrap([undefined, undefined, undefined], ["--bcrypt-cost=4"]);
  await checkUsersInCluster(cluster);
});
