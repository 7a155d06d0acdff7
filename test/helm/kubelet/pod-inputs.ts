/** Resolves a pod's environment, command and volumes. A missing ConfigMap, Secret or claim is an error. */
import { chmodSync, chownSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ApiClient } from "../../kubernetes/api-client.ts";
import type { Mount } from "./container.ts";
import { identityOf, pathOf, type Pod, type Volume } from "./pod-spec.ts";

type Variables = Record<string, string>;

export async function environmentOf(api: ApiClient, pod: Pod): Promise<Variables> {
  const [container] = pod.spec.containers;
  const env: Variables = {};
  for (const { configMapRef, secretRef } of container.envFrom) {
    if (configMapRef) Object.assign(env, (await api.do("GET", pathOf(pod, "configmaps", configMapRef.name))).data);
    if (secretRef) Object.assign(env, await readSecret(api, pod, secretRef.name));
  }
  for (const { name, value = "", valueFrom } of container.env) {
    if (valueFrom === undefined) env[name] = expand(value, env);
    else if (valueFrom.fieldRef?.fieldPath === "metadata.name") env[name] = pod.metadata.name;
    else throw new Error(`the source of ${name} is not implemented`);
  }
  return env;
}

export function commandOf(pod: Pod, env: Variables): string[] {
  const [{ command, args = [] }] = pod.spec.containers;
  return [...command, ...args].map((text) => expand(text, env));
}

/** @param folder - holds a directory for each volume, named after the UID of its claim or pod. */
export async function mountsOf(api: ApiClient, pod: Pod, folder: string): Promise<Mount[]> {
  const sources = new Map<string, string>();
  for (const volume of pod.spec.volumes) sources.set(volume.name, await prepareVolume(api, pod, volume, folder));
  return pod.spec.containers[0].volumeMounts.map(({ name, mountPath, readOnly }) => ({
    source: sources.get(name) ?? "",
    target: mountPath,
    isWritable: readOnly !== true,
  }));
}

async function prepareVolume(api: ApiClient, pod: Pod, volume: Volume, folder: string): Promise<string> {
  const { persistentVolumeClaim, secret, emptyDir } = volume;
  const { fsGroup } = identityOf(pod);
  let path = join(folder, `${pod.metadata.uid}-${volume.name}`);
  if (persistentVolumeClaim !== undefined) {
    const { metadata } = await api.do("GET", pathOf(pod, "persistentvolumeclaims", persistentVolumeClaim.claimName));
    if (metadata.deletionTimestamp !== undefined) throw new Error(`${metadata.name} is being deleted`);
    path = join(folder, metadata.uid ?? "");
    mkdirSync(join(path, "lost+found"), { recursive: true, mode: 0o700 });
  } else if (secret === undefined && emptyDir === undefined) {
    throw new Error(`the type of volume ${volume.name} is not implemented`);
  }
  mkdirSync(path, { recursive: true });
  chownSync(path, 0, fsGroup);
  chmodSync(path, 0o2775);
  if (secret !== undefined) {
    for (const [key, text] of Object.entries(await readSecret(api, pod, secret.secretName))) {
      writeFileSync(join(path, key), text, { mode: secret.defaultMode });
    }
  }
  return path;
}

async function readSecret(api: ApiClient, pod: Pod, name: string): Promise<Variables> {
  const { data = {} } = await api.do("GET", pathOf(pod, "secrets", name));
  return Object.fromEntries(Object.entries(data).map(([key, text]) => [key, Buffer.from(text, "base64").toString()]));
}

function expand(text: string, env: Variables): string {
  return text.replaceAll(/\$\((\w+)\)/g, (reference, name: string) => env[name] ?? reference);
}
