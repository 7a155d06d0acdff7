/**
 * The configurations of the HTTP/2 proxies. Each accepts plaintext HTTP/2 on loopback. Buffers, windows and stream limits keep
 * their defaults; timeouts and the limits on connections and request sizes are raised above what a burst needs.
 */
import type { Http2ProxyName } from "./route.ts";

export interface Forwarding {
  readonly links: readonly { readonly port: number; readonly memberPort: number }[];
  /** For mutual TLS with the members: a file with the self-signed certificate and its key. */
  readonly pem: string | undefined;
}

interface ProxyConfig {
  /** Runs the proxy as one foreground process, in the folder of {@link configFile}. */
  readonly flags: readonly string[];
  text(forwarding: Forwarding): string;
}

export const configFile = "proxy.conf";
const connectionsMax = 5_000;

export const proxyConfigs: Readonly<Record<Http2ProxyName, ProxyConfig>> = {
  nginx: { flags: ["-p", ".", "-e", "stderr", "-c", configFile], text: nginxConfig },
  haproxy: { flags: ["-db", "-f", configFile], text: haproxyConfig },
  caddy: { flags: ["run", "--config", configFile], text: caddyConfig },
};

/** nginx uses one connection to the member for each concurrent call. */
function nginxConfig({ links, pem }: Forwarding): string {
  const servers = links.map(
    ({ port, memberPort }) => `
  upstream member${memberPort} { server 127.0.0.1:${memberPort} max_fails=0; keepalive 128; }
  server {
    listen 127.0.0.1:${port} http2;
    location / { grpc_pass ${pem === undefined ? "grpc" : "grpcs"}://member${memberPort}; }
  }`,
  );
  return `
daemon off;
master_process off;
pid nginx.pid;
error_log stderr warn;
events { worker_connections ${2 * connectionsMax}; }
http {
  access_log off;
  ${["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`).join(" ")}
  ${["client_body", "keepalive", "send", "grpc_read", "grpc_send"].map((name) => `${name}_timeout 5m;`).join(" ")}
  client_max_body_size 0;
  keepalive_requests 1000000;
  ${pem === undefined ? "" : `grpc_ssl_certificate "${pem}"; grpc_ssl_certificate_key "${pem}";`}
  ${servers.join("")}
}
`;
}

/** The calls of different clients share HAProxy's connections to the member. */
function haproxyConfig({ links, pem }: Forwarding): string {
  const tls = pem === undefined ? "" : `ssl alpn h2 crt "${pem}" ca-file "${pem}"`;
  const listeners = links.map(
    ({ port, memberPort }) => `
listen member${memberPort}
  bind 127.0.0.1:${port} proto h2
  server member 127.0.0.1:${memberPort} proto h2 ${tls}`,
  );
  return `
global
  maxconn ${connectionsMax}
  nbthread 1
defaults
  mode http
  timeout connect 1m
  timeout client 5m
  timeout server 5m
  http-reuse always
${listeners.join("")}
`;
}

/** Caddy shares its connections too. The streams of a client's connection also share one receive window. */
function caddyConfig({ links, pem }: Forwarding): string {
  const tls = { root_ca_pem_files: [pem], client_certificate_file: pem, client_certificate_key_file: pem };
  const transport = { protocol: "http", ...(pem === undefined ? { versions: ["h2c"] } : { versions: ["2"], tls }) };
  const servers = links.map(({ port, memberPort }): [string, object] => {
    const upstreams = [{ dial: `127.0.0.1:${memberPort}` }];
    const server = {
      listen: [`127.0.0.1:${port}`],
      protocols: ["h1", "h2c"],
      automatic_https: { disable: true },
      routes: [{ handle: [{ handler: "reverse_proxy", flush_interval: -1, transport, upstreams }] }],
    };
    return [`member${memberPort}`, server];
  });
  return JSON.stringify({
    admin: { disabled: true, config: { persist: false } },
    apps: { http: { servers: Object.fromEntries(servers) } },
  });
}
