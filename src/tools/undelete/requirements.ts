/** The objects without which a restored object would harm the cluster, and what it holds that nothing else may hold. */
import { arrayAt, fieldAt, type Json, stringAt } from "../kubernetes/json.ts";

export interface Address {
  readonly kind: "cluster IP" | "node port";
  readonly value: string;
}

export const addressText = ({ kind, value }: Address): string => `${kind} ${value}`;

/** A Service's cluster IPs and node ports. */
export function addressesOf(spec: Json | undefined): Address[] {
  const ips = [fieldAt(spec, "clusterIP"), ...arrayAt(spec, "clusterIPs")];
  const ports = [
    fieldAt(spec, "healthCheckNodePort"),
    ...arrayAt(spec, "ports").map((port) => fieldAt(port, "nodePort")),
  ];
  const addresses = (kind: Address["kind"], values: readonly unknown[]): Address[] =>
    [...new Set(values)].map((value) => ({ kind, value: String(value) }));
  return [
    ...addresses(
      "cluster IP",
      ips.filter((ip) => typeof ip === "string" && ip !== "" && ip !== "None"),
    ),
    ...addresses(
      "node port",
      ports.filter((port) => Number.isSafeInteger(port) && Number(port) > 0),
    ),
  ];
}

/** A Node's ranges of Pod addresses. */
export function podCidrsOf(spec: Json | undefined): string[] {
  const cidrs = new Set([fieldAt(spec, "podCIDR"), ...arrayAt(spec, "podCIDRs")]);
  return [...cidrs].filter((cidr) => typeof cidr === "string").filter((cidr) => cidr !== "");
}

/**
 * The Services, as `NAMESPACE/NAME`, that the API server calls because of the object, and whose absence fails requests: those of an
 * admission webhook, of a conversion webhook, and of an aggregated API, which discovery and the deletion of namespaces wait for.
 */
export function calledServicesOf(resource: string, object: Json): string[] {
  return servicesOf(resource, object).flatMap((service) => {
    const [namespace, name] = ["namespace", "name"].map((field) => stringAt(service, field));
    return name === "" ? [] : `${namespace}/${name}`;
  });
}

function servicesOf(resource: string, object: Json): (Json | undefined)[] {
  switch (resource) {
    case "mutatingwebhookconfigurations":
    case "validatingwebhookconfigurations":
      return arrayAt(object, "webhooks")
        .filter((webhook) => stringAt(webhook, "failurePolicy") !== "Ignore")
        .map((webhook) => fieldAt(webhook, "clientConfig", "service"));
    case "apiregistration.k8s.io/apiservices":
      return [fieldAt(object, "spec", "service")];
    case "apiextensions.k8s.io/customresourcedefinitions":
      // Definitions are stored as v1beta1. With one version, nothing is converted.
      return arrayAt(object, "spec", "versions").length < 2
        ? []
        : [["webhookClientConfig"], ["webhook", "clientConfig"]].map((path) =>
            fieldAt(object, "spec", "conversion", ...path, "service"),
          );
    default:
      return [];
  }
}

/** The names of a Pod's ResourceClaims. */
export function deviceClaimsOf(pod: Json): string[] {
  const claims = [...arrayAt(pod, "spec", "resourceClaims"), ...arrayAt(pod, "status", "resourceClaimStatuses")];
  return claims.flatMap((claim) => stringAt(claim, "resourceClaimName") || []);
}
