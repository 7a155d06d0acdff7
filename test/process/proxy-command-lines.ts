/** Command lines on which `etcd gateway` and `etcd grpc-proxy` exit immediately. The interoperability suite compares them with upstream. */

const help = "Usage:\n  etcd gateway start [flags]\n\nFlags:\n      --discovery-srv string        DNS domain";

/** Arguments of `etcd gateway start`, its stdout, and a part of its stderr. */
export const gatewayErrors: [string[], string, string][] = [
  [["--endpoints=foo"], 'error parsing endpoint "foo"', ""],
  [["--listen-addr=foo"], "failed to validate listen address: foo\n", ""],
  [["--listen-addr=nohost.invalid:1"], "failed to resolve listen host: nohost.invalid\n", ""],
  [["--endpoints=nohost.invalid:2379"], "failed to resolve endpoint host: nohost.invalid\n", ""],
  [["--listen-addr=127.0.0.1:99999"], "", "listen tcp: address 99999: invalid port\n"],
  [["--listen-addr"], "", "Error: flag needs an argument: --listen-addr\n"],
  [["--nope"], "", "\n\nunknown flag: --nope"],
  [["--nope"], "", help],
];

export const gatewayHelpLines = ["gateway", "gateway --help", "gateway start --help", "gateway foo"];

/** Arguments of `etcd grpc-proxy start`, and its stderr without the server log. */
export const grpcProxyErrors: [string, string][] = [
  ["--resolver-prefix=x", "invalid resolver-ttl 0\n"],
  ["--resolver-ttl=3", 'invalid resolver-prefix ""\n'],
  [
    "--tls-min-version=foo",
    'tls-min-version is invalid: unexpected TLS version "foo" (must be one of: TLS1.2, TLS1.3)\n',
  ],
  ["--tls-min-version=TLS1.3 --tls-max-version=TLS1.2", "min version (TLS1.3) is greater than max version (TLS1.2)\n"],
  ["--auto-tls --self-signed-cert-validity=0", "selfSignedCertValidity is invalid,it should be greater than 0\n"],
  ["--listen-addr=127.0.0.1:99999", "listen tcp: address 99999: invalid port\n"],
  ["--listen-addr=127.0.0.1:0 --cert=nofile", "KeyFile and CertFile must both be present[key: , cert: nofile]\n"],
  ["--listen-addr=127.0.0.1:0 --cert=nofile --key=nofile", "open nofile: no such file or directory\n"],
  ["--help", ""],
];

export function withoutLog(stderr: string): string {
  return stderr.replace(/^\{.*\}\n/gm, "");
}
