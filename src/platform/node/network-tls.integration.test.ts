import { execFileSync } from "node:child_process";
import { createPrivateKey } from "node:crypto";
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect as connectTcp, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { CertificateAuthority, certificatesMissing, type Pair } from "../../../test/support/certificates.ts";
import { eventually } from "../../../test/support/eventually.ts";
import type { Logger } from "../logger.ts";
import type { Connection, Listener, TlsIdentity } from "../network.ts";
import type { ClientTls, ServerTls } from "../tls.ts";
import { NodeNetwork } from "./network.ts";

const network = new NodeNetwork();
const warnings: string[] = [];
const log = { warn: (message: string) => void warnings.push(message) } as unknown as Logger;

describe.skipIf(certificatesMissing !== undefined)(
  `TLS (skipped only when ${certificatesMissing ?? "openssl is missing"})`,
  () => {
    let folder: string;
    let authority: CertificateAuthority;
    let otherAuthority: CertificateAuthority;
    let server: Pair;
    let client: Pair;
    const rejections: string[] = [];
    const listeners: Listener[] = [];

    beforeAll(() => {
      folder = mkdtempSync(join(tmpdir(), "quorate-tls-"));
      authority = new CertificateAuthority(folder);
      otherAuthority = new CertificateAuthority(folder, "stranger");
      server = authority.sign("server", { usage: ["serverAuth"], names: ["DNS:localhost", "IP:127.0.0.1"] });
      client = authority.sign("client");
    });

    afterAll(async () => {
      for (const listener of listeners) await listener.close();
      rmSync(folder, { recursive: true });
    });

    async function listen(
      changes: Partial<ServerTls> = {},
    ): Promise<{ listener: Listener; identities: TlsIdentity[] }> {
      const identities: TlsIdentity[] = [];
      const tls: ServerTls = {
        certFile: server.cert,
        keyFile: server.key,
        caFile: authority.cert,
        requiresClientCertificate: true,
        offersHttp2: true,
        log,
        rejected: (_remote, error) => void rejections.push(error.message),
        ...changes,
      };
      const echo = (connection: Connection): void => {
        if (connection.tls !== undefined) identities.push(connection.tls);
        connection.setHandlers({
          data: (chunk) => void connection.write(new Uint8Array(chunk)),
          end: () => connection.end(),
          drained() {},
          closed() {},
        });
      };
      const listener = await network.listen({ host: "127.0.0.1", port: 0 }, echo, { tls });
      listeners.push(listener);
      return { listener, identities };
    }

    /** Sends "ping". Returns the response, or how the connection closed. */
    async function ping(listener: Listener, pair: Pair | undefined, changes: Partial<ClientTls> = {}): Promise<string> {
      const tls: ClientTls = {
        caFile: authority.cert,
        serverName: "localhost",
        verifiesServer: true,
        alpn: ["h2"],
        log,
        ...(pair === undefined ? {} : { certFile: pair.cert, keyFile: pair.key }),
        ...changes,
      };
      const connection = await network.connect(listener.address, { timeoutMs: 20_000, tls });
      return await new Promise((resolve) => {
        connection.setHandlers({
          data(chunk) {
            resolve(Buffer.from(chunk).toString());
            connection.end();
          },
          end: () => connection.end(),
          drained() {},
          closed: (error) => resolve(`closed ${error?.code ?? ""}`),
        });
        connection.write(Buffer.from("ping"));
      });
    }

    /** The server's reason for rejecting a client. */
    async function rejectionOf(listener: Listener, pair: Pair | undefined): Promise<string> {
      rejections.length = 0;
      const response = await ping(listener, pair).catch((error: Error) => `closed ${error.message}`);
      expect(response).toMatch(/^closed/);
      await eventually("the client is rejected", () => rejections.length > 0);
      return rejections[0];
    }

    test("a handshake with its own timeout may exceed the connect timeout", async () => {
      const { listener } = await listen({ requiresClientCertificate: false });
      const { port: target } = listener.address as { port: number };
      // A relay that forwards nothing until the connect timeout has passed.
      const relay = createServer((socket) => {
        socket.on("error", () => undefined);
        setTimeout(() => socket.pipe(connectTcp(target, "127.0.0.1")).pipe(socket), 1300);
      });
      await new Promise<void>((resolve) => relay.listen(0, "127.0.0.1", resolve));
      const address = { host: "127.0.0.1", port: (relay.address() as AddressInfo).port };
      const tls: ClientTls = { caFile: authority.cert, serverName: "localhost", verifiesServer: true, alpn: [], log };
      const [withOwnTimeout, withSharedTimeout] = await Promise.allSettled([
        network.connect(address, { timeoutMs: 1000, handshakeTimeoutMs: 20_000, tls }),
        network.connect(address, { timeoutMs: 1000, tls }),
      ]);
      expect([withOwnTimeout.status, withSharedTimeout.status]).toEqual(["fulfilled", "rejected"]);
      if (withOwnTimeout.status === "fulfilled") withOwnTimeout.value.destroy();
      relay.close();
    });

    test("with mutual TLS, the server sees the client's common name and h2 is negotiated", async () => {
      const { listener, identities } = await listen();
      expect(await ping(listener, client)).toBe("ping");
      expect(identities).toMatchObject([{ verified: true, commonName: "client", alpn: "h2" }]);
    });

    test("emptied is called when a write completes, even if `write` never returned false", async () => {
      const { listener } = await listen();
      const { cert: certFile, key: keyFile } = client;
      const tls = {
        caFile: authority.cert,
        serverName: "localhost",
        verifiesServer: true,
        alpn: ["h2"],
        log,
        certFile,
        keyFile,
      };
      const connection = await network.connect(listener.address, { timeoutMs: 20_000, tls });
      for (let round = 0; round < 3; round++) {
        const emptied = new Promise<number>((resolve) => {
          connection.setHandlers({
            data() {},
            end() {},
            drained() {},
            emptied: () => resolve(connection.waitingBytes),
            closed: () => resolve(-1),
          });
        });
        expect(connection.write(Buffer.from("ping"))).toBe(true);
        expect(connection.waitingBytes).toBeGreaterThan(0);
        expect(await emptied).toBe(0);
      }
      connection.destroy();
    });

    test("ALPN prefers h2, and negotiates nothing if the client offers nothing", async () => {
      const { listener, identities } = await listen();
      await ping(listener, client, { alpn: ["http/1.1", "h2"] });
      await ping(listener, client, { alpn: ["http/1.1"] });
      await ping(listener, client, { alpn: [] });
      expect(identities.map(({ alpn }) => alpn)).toEqual(["h2", "http/1.1", undefined]);
    });

    test("a server without a CA requests no certificate", async () => {
      const { listener, identities } = await listen({ caFile: undefined, requiresClientCertificate: false });
      expect(await ping(listener, undefined)).toBe("ping");
      expect(identities[0]).toMatchObject({ verified: false, commonName: undefined });
    });

    test("a missing, untrusted, expired or server-only client certificate is rejected with the reason", async () => {
      const { listener } = await listen();
      expect(await rejectionOf(listener, undefined)).toBe("tls: client didn't provide a certificate");
      expect(await rejectionOf(listener, otherAuthority.sign("client"))).toBe(
        "tls: failed to verify certificate: x509: certificate signed by unknown authority",
      );
      expect(await rejectionOf(listener, authority.sign("old", { isExpired: true }))).toContain("has expired");
      expect(await rejectionOf(listener, server)).toContain("incompatible key usage");
    });

    test("a certificate is rejected as soon as a DER or PEM revocation list includes it", async () => {
      const [first, second] = [authority.sign("first"), authority.sign("second")];
      const crlFile = authority.revoke();
      const { listener } = await listen({ crlFile });
      expect(await ping(listener, first)).toBe("ping");
      authority.revoke(first);
      expect(await rejectionOf(listener, first)).toMatch(/^transport: certificate serial 10.. revoked$/);
      expect(await ping(listener, second)).toBe("ping");
      authority.revoke(second, "pem");
      expect(await rejectionOf(listener, second)).toContain("revoked");
      expect(await ping(listener, client)).toBe("ping");
      writeFileSync(crlFile, "nonsense");
      expect(await rejectionOf(listener, client)).toContain("malformed crl");
    });

    test("only allowed common names and host names are accepted", async () => {
      const byName = await listen({ allowedNames: ["other", "client"] });
      expect(await ping(byName.listener, client)).toBe("ping");
      expect(await rejectionOf(byName.listener, authority.sign("third"))).toBe(
        "client certificate authentication failed",
      );
      const byHost = await listen({ allowedHostnames: ["a.example"] });
      expect(await ping(byHost.listener, authority.sign("host", { names: ["DNS:a.example"] }))).toBe("ping");
      expect(await rejectionOf(byHost.listener, client)).toBe("client certificate authentication failed");
    });

    test("a peer's certificate with SANs must match its source address", async () => {
      const { listener } = await listen({ checksClientAddress: true });
      expect(await ping(listener, client)).toBe("ping");
      expect(await ping(listener, authority.sign("here", { names: ["IP:127.0.0.1"] }))).toBe("ping");
      expect(await ping(listener, authority.sign("local", { names: ["DNS:localhost"] }))).toBe("ping");
      const elsewhere = authority.sign("elsewhere", { names: ["IP:192.0.2.1"] });
      expect(await rejectionOf(listener, elsewhere)).toBe("x509: certificate is valid for 192.0.2.1, not 127.0.0.1");
    });

    test("a client rejects an untrusted server or a wrong server name with Go's message", async () => {
      const { listener } = await listen();
      const prefix = "tls: failed to verify certificate: x509: ";
      await expect(ping(listener, client, { caFile: otherAuthority.cert })).rejects.toThrow(
        `${prefix}certificate signed by unknown authority`,
      );
      await expect(ping(listener, client, { serverName: "example.com" })).rejects.toThrow(
        `${prefix}certificate is valid for localhost, not example.com`,
      );
      await expect(ping(listener, client, { serverName: "127.0.0.2" })).rejects.toThrow(
        `${prefix}certificate is valid for 127.0.0.1, not 127.0.0.2`,
      );
      expect(await ping(listener, client, { serverName: "127.0.0.1" })).toBe("ping");
      expect(await ping(listener, client, { caFile: otherAuthority.cert, verifiesServer: false })).toBe("ping");
    });

    test("changed certificate, key and CA files apply to the next connection; unusable files leave the previous ones in use", async () => {
      const [certFile, keyFile, caFile] = ["live.crt", "live.key", "live-ca.crt"].map((name) => join(folder, name));
      copyFileSync(server.cert, certFile);
      copyFileSync(server.key, keyFile);
      copyFileSync(authority.cert, caFile);
      const { listener } = await listen({ certFile, keyFile, caFile });
      expect(await ping(listener, client)).toBe("ping");
      const next = otherAuthority.sign("server", { usage: ["serverAuth"], names: ["DNS:localhost"] });
      warnings.length = 0;
      copyFileSync(next.cert, certFile); // does not match the key
      expect(await ping(listener, client)).toBe("ping");
      expect(warnings).toEqual(["failed to reload the changed certificate files; keeping the previous ones"]);
      copyFileSync(next.key, keyFile);
      expect(await ping(listener, client, { caFile: otherAuthority.cert })).toBe("ping");
      copyFileSync(otherAuthority.cert, caFile);
      rejections.length = 0;
      await ping(listener, client, { caFile: otherAuthority.cert }).catch(() => undefined);
      await eventually("the client is rejected", () => rejections.length > 0);
      expect(await ping(listener, otherAuthority.sign("client"), { caFile: otherAuthority.cert })).toBe("ping");
    });

    test("the configured versions and cipher suites are enforced", async () => {
      const { listener } = await listen({ maxVersion: "TLSv1.2", ciphers: "ECDHE-ECDSA-AES256-GCM-SHA384" });
      expect(await ping(listener, client)).toBe("ping");
      await expect(ping(listener, client, { minVersion: "TLSv1.3" })).rejects.toMatchObject({ code: "ETLS" });
      const weak: Partial<ClientTls> = { maxVersion: "TLSv1.2", ciphers: "ECDHE-ECDSA-AES128-GCM-SHA256" };
      await expect(ping(listener, client, weak)).rejects.toMatchObject({ code: "ETLS" });
    });

    test("a server presents a SHA-1 certificate, and a verifying client rejects it", async () => {
      const file = (name: string): string => join(folder, `old.${name}`);
      const openssl = (...args: string[]) => execFileSync("openssl", args, { stdio: "ignore" });
      openssl("req", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=old", "-keyout", file("key"), "-out", file("csr"));
      const signer = ["-CA", authority.cert, "-CAkey", join(authority.folder, "ca.key"), "-set_serial", "7"];
      openssl("x509", "-req", "-sha1", "-in", file("csr"), ...signer, "-out", file("crt"));
      const files = { certFile: file("crt"), keyFile: file("key") };
      const { listener } = await listen({ ...files, requiresClientCertificate: false });
      expect(await ping(listener, undefined, { verifiesServer: false })).toBe("ping");
      await expect(ping(listener, undefined)).rejects.toMatchObject({ code: "ETLS" });
    });

    test("by default TLS 1.2 uses Go's cipher suites, all with forward secrecy", async () => {
      const [certFile, keyFile] = [join(folder, "rsa.crt"), join(folder, "rsa.key")];
      const request = ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=rsa"];
      execFileSync("openssl", [...request, "-keyout", keyFile, "-out", certFile], { stdio: "ignore" });
      const { listener } = await listen({ certFile, keyFile, requiresClientCertificate: false });
      const only = (ciphers: string): Partial<ClientTls> => ({ ciphers, maxVersion: "TLSv1.2", verifiesServer: false });
      for (const suite of ["ECDHE-RSA-AES128-GCM-SHA256", "ECDHE-RSA-AES256-SHA"]) {
        expect(await ping(listener, undefined, only(suite)), suite).toBe("ping");
      }
      for (const suite of ["AES128-GCM-SHA256", "AES256-SHA", "ECDHE-RSA-AES128-SHA256"]) {
        await expect(ping(listener, undefined, only(suite)), suite).rejects.toMatchObject({ code: "ETLS" });
      }
    });

    test("unusable files prevent the listener from starting", async () => {
      await expect(listen({ certFile: "/nowhere/a.crt" })).rejects.toThrow(
        "open /nowhere/a.crt: no such file or directory",
      );
      await expect(listen({ keyFile: client.key })).rejects.toThrow("tls: private key does not match public key");
      await expect(listen({ certFile: client.key, keyFile: client.key })).rejects.toMatchObject({ code: "ETLS" });
      const keyFile = join(folder, "encrypted.key");
      const key = createPrivateKey(readFileSync(server.key));
      writeFileSync(keyFile, key.export({ type: "pkcs8", format: "pem", cipher: "aes-256-cbc", passphrase: "secret" }));
      await expect(listen({ keyFile })).rejects.toThrow("tls: failed to parse private key: it is encrypted");
    });

    test("a client that offers only unsupported protocols is rejected with Go's message", async () => {
      const { listener } = await listen();
      rejections.length = 0;
      await expect(ping(listener, client, { alpn: ["smtp"] })).rejects.toMatchObject({ code: "ETLS" });
      await eventually("the client is rejected", () => rejections.length > 0);
      expect(rejections).toEqual(["tls: client requested unsupported application protocols"]);
    });

    test("connections that never start a handshake are limited, and one is evicted for a new client", async () => {
      const { listener } = await listen();
      const { port } = listener.address as { port: number };
      const idle = Array.from({ length: 1024 }, () => connectTcp(port, "127.0.0.1").on("error", () => undefined));
      await Promise.all(idle.map((socket) => new Promise((resolve) => socket.once("connect", resolve))));
      await eventually(
        "another client is served",
        async () => (await ping(listener, client).catch(() => "")) === "ping",
      );
      await eventually("an idle client is closed", () => idle.some((socket) => socket.destroyed));
      // The handshake timeout would close them all.
      expect(idle.filter((socket) => socket.destroyed).length).toBeLessThan(512);
      for (const socket of idle) socket.destroy();
    });

    test("a client that speaks plain HTTP is closed", async () => {
      const { listener } = await listen();
      const { port } = listener.address as { port: number };
      rejections.length = 0;
      const socket = connectTcp(port, "127.0.0.1");
      socket.write("GET /health HTTP/1.1\r\nHost: a\r\n\r\n");
      socket.on("error", () => undefined);
      await new Promise((resolve) => socket.once("close", resolve).resume());
      await eventually("the client is rejected", () => rejections.length > 0);
      expect(rejections).toEqual(["tls: first record does not look like a TLS handshake"]);
    });
  },
);
