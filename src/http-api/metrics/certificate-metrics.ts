/** `quorate_certificate_*`: the certificates that a member uses, would load at a restart, and receives. */
import type { HostSource } from "../../server/contract/host.ts";
import type { MetricsRegistry, Sample } from "./registry.ts";

export function registerCertificateMetrics(registry: MetricsRegistry, host: Pick<HostSource, "certificates">): void {
  registry.gauge(
    "quorate_certificate_expiry_timestamp_seconds",
    "Expiry of the certificate that handshakes use (source=loaded) and of the one in its file (source=file), by flag.",
    () =>
      host.certificates().certificates.flatMap((certificate) =>
        (["loaded", "file"] as const).flatMap((source): Sample[] => {
          const validity = certificate[source];
          return validity ? [{ labels: { use: certificate.use, source }, value: validity.notAfter / 1000 }] : [];
        }),
      ),
  );
  registry.gauge(
    "quorate_certificate_files_valid",
    "0 if a restart could not load the certificate file and its key, or peers would reject the certificate; otherwise 1.",
    () =>
      host.certificates().certificates.map(({ use, error, rejection }) => ({
        labels: { use },
        value: error === "" && rejection === "" ? 1 : 0,
      })),
  );
  registry.gauge(
    "quorate_certificate_presented_expiry_timestamp_seconds",
    "Earliest expiry among the certificates and CAs of connected clients, and of clients and peers just rejected as expired.",
    () => {
      // A connection between peers outlives the rotation of its certificate.
      const presented = host.certificates().presented.filter((one) => one.listener === "client" || one.isRejected);
      return ["client", "peer"].flatMap((listener): Sample[] => {
        const validity = presented.find((one) => one.listener === listener)?.validity;
        return validity ? [{ labels: { listener }, value: validity.notAfter / 1000 }] : [];
      });
    },
  );
}
