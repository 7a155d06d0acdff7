/** Facts about the machine and the certificates, which only the process around a member knows. */
import type { DescribeResponse } from "../../wire/gen/quoratepb/host.ts";

export type CertificateReport = Pick<DescribeResponse, "certificates" | "presented">;

export interface HostSource {
  /** Reads the certificate files again. */
  describe(): Promise<DescribeResponse>;
  /** Returns the last result without waiting, and reads the files again in the background. */
  certificates(): CertificateReport;
}
