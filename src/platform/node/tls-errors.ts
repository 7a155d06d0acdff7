/** Translates OpenSSL's and Node's handshake errors into the messages of Go's crypto/tls. */

/**
 * TLS alerts by the suffix of OpenSSL's error code. The prefix names a protocol version and varies with OpenSSL's: `SSLV3`
 * became `SSL/TLS` in 3.2.
 */
const alerts: Readonly<Record<string, string>> = {
  BAD_CERTIFICATE: "bad certificate",
  CERTIFICATE_EXPIRED: "expired certificate",
  CERTIFICATE_REQUIRED: "certificate required",
  CERTIFICATE_REVOKED: "revoked certificate",
  CERTIFICATE_UNKNOWN: "unknown certificate",
  DECRYPT_ERROR: "error decrypting message",
  HANDSHAKE_FAILURE: "handshake failure",
  INTERNAL_ERROR: "internal error",
  NO_APPLICATION_PROTOCOL: "no application protocol",
  PROTOCOL_VERSION: "protocol version not supported",
  UNKNOWN_CA: "unknown certificate authority",
  UNSUPPORTED_CERTIFICATE: "unsupported certificate",
};

/** Go's message for an alert from the remote end. @returns undefined if the Node.js error `code` is not an alert. */
export function alertText(code: string): string | undefined {
  const name = /^ERR_SSL_[A-Z\d/]+_ALERT_(.+)$/.exec(code)?.[1];
  return name === undefined || !(name in alerts) ? undefined : `remote error: tls: ${alerts[name]}`;
}

const handshakeFailures: Readonly<Record<string, string>> = {
  ECONNRESET: "EOF",
  ERR_SSL_HTTP_REQUEST: "tls: first record does not look like a TLS handshake",
  ERR_SSL_NO_APPLICATION_PROTOCOL: "tls: client requested unsupported application protocols",
  ERR_SSL_NO_SHARED_CIPHER: "tls: no cipher suite supported by both client and server",
  ERR_SSL_NO_SUITABLE_SIGNATURE_ALGORITHM: "tls: peer doesn't support any of the certificate's signature algorithms",
  ERR_SSL_PACKET_LENGTH_TOO_LONG: "tls: first record does not look like a TLS handshake",
  ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE: "tls: client didn't provide a certificate",
  ERR_SSL_UNSUPPORTED_PROTOCOL: "tls: client offered only unsupported versions",
  ERR_SSL_WRONG_VERSION_NUMBER: "tls: first record does not look like a TLS handshake",
  ERR_TLS_HANDSHAKE_TIMEOUT: "i/o timeout",
};

/** Go's message for a failed handshake with a client, or else the error's own message. */
export function handshakeText(error: Error): string {
  const { code = "" } = error as NodeJS.ErrnoException;
  return handshakeFailures[code] ?? alertText(code) ?? error.message.trim();
}
