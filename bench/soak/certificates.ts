/** The certificates of a soak run: every process presents a leaf and its intermediate, and trusts only the root. */
import { execFileSync } from "node:child_process";
import { appendFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { TlsFiles } from "../servers.ts";

export type Chain = Required<TlsFiles>;

export function makeChain(folder: string): Chain {
  const create = (name: string, issuer: string | undefined, ...extensions: string[]): void => {
    const args = [
      ["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "30"],
      // The gRPC proxy rejects a certificate with a common name.
      ["-subj", `/O=${name}`, "-keyout", `${name}.key`, "-out", `${name}.crt`],
      issuer === undefined ? [] : ["-CA", `${issuer}.crt`, "-CAkey", `${issuer}.key`],
      extensions.flatMap((extension) => ["-addext", extension]),
    ];
    execFileSync("openssl", args.flat(), { cwd: folder, stdio: "pipe" });
  };
  create("root", undefined, "basicConstraints=critical,CA:true");
  create("intermediate", "root", "basicConstraints=critical,CA:true");
  create("leaf", "intermediate", "basicConstraints=CA:false", "subjectAltName=IP:127.0.0.1");
  const chain = { cert: join(folder, "leaf.crt"), key: join(folder, "leaf.key"), ca: join(folder, "root.crt") };
  appendFileSync(chain.cert, readFileSync(join(folder, "intermediate.crt")));
  return chain;
}
