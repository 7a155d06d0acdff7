// Prints the verdicts of etcd's TLS code on certificates. `verdicts judge FOLDER` reads a list of cases as JSON, makes a
// handshake for each, and prints a list of errors, empty for an accepted certificate. `verdicts parse FOLDER` reads a list
// of certificates, and prints for each whether it can be parsed.
package main

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

type verdictCase struct {
	Role    string // the role of the remote side: client, peer or server
	Host    string // the host name that a server's certificate must match
	Chain   string // PEM, the chain that the remote side presents
	Key     string // PEM
	Trusted string // PEM
}

func main() {
	modes := map[string]func(string) error{"judge": judge, "parse": parse}
	if err := modes[os.Args[1]](os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// parse needs a folder with certificates.json, a list of DER.
func parse(folder string) error {
	data, err := os.ReadFile(filepath.Join(folder, "certificates.json"))
	if err != nil {
		return err
	}
	var certificates [][]byte
	if err = json.Unmarshal(data, &certificates); err != nil {
		return err
	}
	readable := make([]bool, len(certificates))
	for i, der := range certificates {
		_, err := x509.ParseCertificate(der)
		readable[i] = err == nil
	}
	return json.NewEncoder(os.Stdout).Encode(readable)
}

// judge needs a folder with cases.json, and a certificate for listeners: server.crt, server.key.
func judge(folder string) error {
	data, err := os.ReadFile(filepath.Join(folder, "cases.json"))
	if err != nil {
		return err
	}
	var cases []verdictCase
	if err = json.Unmarshal(data, &cases); err != nil {
		return err
	}
	verdicts := make([]string, len(cases))
	for i, c := range cases {
		certificate, err := keyPair(c)
		if err != nil {
			return fmt.Errorf("case %d: %w", i, err)
		}
		trusted := filepath.Join(folder, "trusted.crt")
		if err = os.WriteFile(trusted, []byte(c.Trusted), 0o600); err != nil {
			return err
		}
		if c.Role == "server" {
			err = judgeServer(c, certificate, trusted)
		} else {
			err = judgeClient(c, certificate, folder, trusted)
		}
		if err != nil {
			verdicts[i] = err.Error()
		}
	}
	return json.NewEncoder(os.Stdout).Encode(verdicts)
}

// keyPair accepts certificates that tls.X509KeyPair rejects.
func keyPair(c verdictCase) (tls.Certificate, error) {
	var found tls.Certificate
	for rest := []byte(c.Chain); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		found.Certificate = append(found.Certificate, block.Bytes)
	}
	block, _ := pem.Decode([]byte(c.Key))
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return found, err
	}
	found.PrivateKey = key.(crypto.PrivateKey)
	return found, nil
}

func judgeClient(c verdictCase, certificate tls.Certificate, folder, trusted string) error {
	outcome := make(chan error, 1)
	info := transport.TLSInfo{
		CertFile:            filepath.Join(folder, "server.crt"),
		KeyFile:             filepath.Join(folder, "server.key"),
		TrustedCAFile:       trusted,
		ClientCertAuth:      true,
		SkipClientSANVerify: c.Role == "client",
		HandshakeFailure:    func(_ *tls.Conn, err error) { outcome <- err },
	}
	listener, err := transport.NewListener("127.0.0.1:0", "https", &info)
	if err != nil {
		return err
	}
	defer listener.Close()
	go func() {
		if conn, err := listener.Accept(); err == nil {
			outcome <- nil
			conn.Close()
		}
	}()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		return err
	}
	defer conn.Close()
	client := tls.Client(conn, &tls.Config{
		InsecureSkipVerify: true,
		// Present the certificate regardless of which CAs the server accepts.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &certificate, nil },
	})
	go handshakeOrClose(client)
	return <-outcome
}

func judgeServer(c verdictCase, certificate tls.Certificate, trusted string) error {
	info := transport.TLSInfo{TrustedCAFile: trusted}
	config, err := info.ClientConfig()
	if err != nil {
		return err
	}
	config.ServerName = c.Host
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{certificate}})
	if err != nil {
		return err
	}
	defer listener.Close()
	go func() {
		if conn, err := listener.Accept(); err == nil {
			handshakeOrClose(conn.(*tls.Conn))
		}
	}()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		return err
	}
	defer conn.Close()
	return tls.Client(conn, config).Handshake()
}

// handshakeOrClose closes the connection if the handshake fails, so that the other side does not block.
func handshakeOrClose(conn *tls.Conn) {
	if err := conn.Handshake(); err != nil {
		conn.NetConn().Close()
	}
}
