/** Real S3 servers on the loopback interface. Garage ignores conditional writes, and Ceph 16 completes a multipart upload with an empty ETag. */
import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import { CreateBucketCommand, PutObjectCommand, S3Client } from "@aws-sdk/client-s3";
import { eventually } from "../support/eventually.ts";
import { isSample } from "../support/nightly-files.ts";
import { freePorts, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";

export const accessKeyId = `GK${"0123456789ab".repeat(2)}`;
export const secretAccessKey = "fedcba9876543210".repeat(4);
export const bucket = "backups";
const region = "us-east-1";

/** Static credentials, and nothing else that the SDK could find on this machine or its network. */
export const awsEnvironment = {
  AWS_ACCESS_KEY_ID: accessKeyId,
  AWS_SECRET_ACCESS_KEY: secretAccessKey,
  AWS_SESSION_TOKEN: "",
  AWS_PROFILE: "",
  AWS_REGION: region,
  AWS_CONFIG_FILE: "/nonexistent",
  AWS_SHARED_CREDENTIALS_FILE: "/nonexistent",
  AWS_EC2_METADATA_DISABLED: "true",
};

export interface S3Server {
  readonly endpoint: string;
  readonly port: number;
  readonly process: ServerProcess;
  stop(): Promise<void>;
}

/** A further access key, with {@link secretAccessKey} as its secret, and its IAM policy as JSON. SeaweedFS only. */
export interface User {
  readonly name: string;
  readonly policy: string;
}

type Launch = (
  folder: string,
  users: readonly User[],
  host: string,
) => Promise<{
  readonly process: ServerProcess;
  /** The daemons that `process` depends on. */
  readonly backends?: readonly ServerProcess[];
  readonly prepare?: () => Promise<void>;
}>;

const tool = (name: string, program: string): string => resolve("node_modules/.cache/tools", name, "bin", program);

const launchSeaweedFs: Launch = async (folder, users, host) => {
  const credentialsOf = (accessKey: string) => [{ accessKey, secretKey: secretAccessKey }];
  const identities = [
    { name: "admin", credentials: credentialsOf(accessKeyId), actions: ["Admin"] },
    ...users.map(({ name }) => ({ name, credentials: credentialsOf(name), policyNames: [name] })),
  ];
  const policies = users.map(({ name, policy }) => ({ name, document: JSON.parse(policy) as unknown }));
  const sts = { tokenDuration: "1h", maxSessionLength: "1h", issuer: "test", signingKey: secretAccessKey };
  writeFileSync(join(folder, "users.json"), JSON.stringify({ identities }));
  writeFileSync(
    join(folder, "iam.json"),
    JSON.stringify({ sts, policy: { defaultEffect: "Deny", storeType: "memory" }, policies }),
  );
  const ports = await freePorts(8);
  const flags = [
    "server",
    `-dir=${folder}`,
    "-ip=127.0.0.1",
    "-ip.bind=127.0.0.1",
    "-master.telemetry=false",
    "-master.volumeSizeLimitMB=64",
    "-volume.max=100",
    "-volume.preStopSeconds=0",
    "-s3",
    `-s3.ip.bind=${host}`,
    `-s3.config=${folder}/users.json`,
    ...(users.length === 0 ? [] : [`-s3.iam.config=${folder}/iam.json`]),
    "-s3.port.iceberg=0",
    `-s3.localSocket=${folder}/s3.sock`,
    `-filer.localSocket=${folder}/filer.sock`,
    ...["s3", "master", "volume", "filer"].flatMap((part, at) => [
      `-${part}.port=${ports[2 * at]}`,
      `-${part}.port.grpc=${ports[2 * at + 1]}`,
    ]),
  ];
  return {
    process: ServerProcess.spawn({
      command: tool("seaweedfs", "weed"),
      flags,
      env: awsEnvironment,
      host,
      port: ports[0],
      peerUrl: "",
    }),
  };
};

const launchGarage: Launch = async (folder) => {
  const [port, rpcPort] = await freePorts(2);
  const config = join(folder, "garage.toml");
  writeFileSync(
    config,
    `metadata_dir = "${folder}/meta"
data_dir = "${folder}/data"
replication_factor = 1
rpc_bind_addr = "127.0.0.1:${rpcPort}"
rpc_public_addr = "127.0.0.1:${rpcPort}"
rpc_secret = "${secretAccessKey}"
[s3_api]
s3_region = "${region}"
api_bind_addr = "127.0.0.1:${port}"
`,
  );
  const command = tool("garage", "garage");
  const garage = async (...args: string[]): Promise<string> =>
    (await promisify(execFile)(command, ["-c", config, ...args])).stdout;
  return {
    process: ServerProcess.spawn({ command, flags: ["-c", config, "server"], env: {}, port, peerUrl: "" }),
    async prepare() {
      await eventually("Garage responds", () => garage("status"), { pauseMs: 100 });
      await garage("layout", "assign", "-z", "a", "-c", "1G", (await garage("node", "id", "-q")).slice(0, 16));
      await garage("layout", "apply", "--version", "1");
      await garage("key", "import", "--yes", accessKeyId, secretAccessKey);
      await garage("key", "allow", "--create-bucket", accessKeyId);
    },
  };
};

/** One monitor, one OSD that keeps its objects in memory, and the gateway. */
const launchCeph: Launch = async (folder) => {
  const [port, monitorPort] = await freePorts(2);
  const libraries = resolve("node_modules/.cache/tools/ceph/libraries");
  const env = { CEPH_CONF: join(folder, "ceph.conf"), LD_LIBRARY_PATH: `${libraries}:${libraries}/ceph` };
  writeFileSync(
    env.CEPH_CONF,
    `[global]
fsid = ${randomUUID()}
mon_host = [v2:127.0.0.1:${monitorPort}]
auth_cluster_required = none
auth_service_required = none
auth_client_required = none
ms_mon_client_mode = crc
keyring = ${folder}/keyring
run_dir = ${folder}
crash_dir = ${folder}
log_file =
mon_cluster_log_to_file = false
plugin_dir = ${libraries}/ceph
erasure_code_dir = ${libraries}/ceph/erasure-code
osd_class_dir = ${libraries}/rados-classes
mon_data = ${folder}/mon
mon_data_avail_crit = 0
osd_data = ${folder}/osd
osd_objectstore = memstore
osd_crush_chooseleaf_type = 0
osd_pool_default_size = 1
osd_pool_default_pg_num = 1
osd_pool_default_pg_autoscale_mode = off
rgw_data = ${folder}
rgw_frontends = beast endpoint=127.0.0.1:${port}
[osd]
public_addr = 127.0.0.1
cluster_addr = 127.0.0.1
`,
  );
  const run = (program: string, ...args: string[]): Promise<unknown> =>
    promisify(execFile)(tool("ceph", program), args, { env, timeout: 100_000 });
  const daemon = (program: string, ...flags: string[]): ServerProcess =>
    ServerProcess.spawn({ command: tool("ceph", program), flags: ["-d", ...flags], env, port, peerUrl: "" });
  mkdirSync(join(folder, "osd"));
  await run("ceph-mon", "--id=a", "--mkfs");
  await run("ceph-osd", "--id=0", "--mkfs", "--no-mon-config");
  const backends = [daemon("ceph-mon", "--id=a"), daemon("ceph-osd", "--id=0")];
  return {
    process: daemon("radosgw"),
    backends,
    async prepare() {
      await eventually("the gateway responds", () => fetch(`http://127.0.0.1:${port}`), {
        pauseMs: 200,
        limitMs: 100_000,
      });
      const keys = [`--access-key=${accessKeyId}`, `--secret-key=${secretAccessKey}`];
      await run("radosgw-admin", "user", "create", "--uid=admin", "--display-name=admin", ...keys);
    },
  };
};

const launchers = { SeaweedFS: launchSeaweedFs, Garage: launchGarage, Ceph: launchCeph };
export const serverNames: readonly (keyof typeof launchers)[] = isSample
  ? ["SeaweedFS", "Garage"]
  : ["SeaweedFS", "Garage", "Ceph"];

export function sdkClient(endpoint: string, user = accessKeyId): S3Client {
  return new S3Client({ endpoint, region, forcePathStyle: true, credentials: { accessKeyId: user, secretAccessKey } });
}

/** Resolves when {@link bucket} accepts writes. @param host - the address of the S3 port. SeaweedFS only. */
export async function startS3Server(
  name: keyof typeof launchers,
  users: readonly User[] = [],
  host = "127.0.0.1",
): Promise<S3Server> {
  const folder = temporaryFolder();
  const { process: server, backends = [], prepare } = await launchers[name](folder, users, host);
  const { endpoint, port } = server;
  const stop = async (): Promise<void> => {
    for (const each of [server, ...backends]) await each.kill();
    removeFolder(folder);
  };
  const client = sdkClient(endpoint);
  try {
    await prepare?.();
    const retryOptions = { pauseMs: 200, limitMs: 100_000 };
    await eventually(
      "the bucket is created",
      () => client.send(new CreateBucketCommand({ Bucket: bucket })),
      retryOptions,
    );
    await eventually(
      "the bucket accepts writes",
      () => client.send(new PutObjectCommand({ Bucket: bucket, Key: "ready", Body: "yes" })),
      retryOptions,
    );
    return { endpoint, port, process: server, stop };
  } catch (cause) {
    await stop();
    const lines = [...backends, server].flatMap((each) => each.lines.slice(-20));
    throw new Error(`${name} did not start:\n${lines.join("\n")}`, { cause });
  } finally {
    client.destroy();
  }
}
