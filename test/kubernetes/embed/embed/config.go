// Package embed replaces etcd's embed package: instead of running a member in-process, it starts the program named by
// QUORATE_ETCD. It implements only what the tests of k8s.io/apiserver use.
package embed

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.uber.org/zap"
)

// Config uses the field names of etcd's Config. A zero value selects the program's default.
type Config struct {
	Name                string
	Dir                 string
	InitialCluster      string
	ListenPeerUrls      []url.URL
	AdvertisePeerUrls   []url.URL
	ListenClientUrls    []url.URL
	AdvertiseClientUrls []url.URL
	// ClientTLSInfo applies when a client URL is https.
	ClientTLSInfo               transport.TLSInfo
	UnsafeNoFsync               bool
	QuotaBackendBytes           int64
	WatchProgressNotifyInterval time.Duration
	// ZapLoggerBuilder is accepted and ignored; the process writes its own log.
	ZapLoggerBuilder func(*Config) error
}

func NewConfig() *Config { return &Config{Name: "default"} }

func NewZapLoggerBuilder(*zap.Logger) func(*Config) error {
	return func(*Config) error { return nil }
}

func (c *Config) InitialClusterFromName(name string) string {
	members := make([]string, len(c.AdvertisePeerUrls))
	for i, each := range c.AdvertisePeerUrls {
		members[i] = name + "=" + each.String()
	}
	return strings.Join(members, ",")
}

func (c *Config) flags() []string {
	flags := []string{
		"--name=" + c.Name,
		"--data-dir=" + c.Dir,
		"--initial-cluster=" + c.InitialCluster,
		"--listen-peer-urls=" + join(c.ListenPeerUrls),
		"--initial-advertise-peer-urls=" + join(c.AdvertisePeerUrls),
		"--listen-client-urls=" + join(c.ListenClientUrls),
		"--advertise-client-urls=" + join(c.AdvertiseClientUrls),
		fmt.Sprintf("--unsafe-no-fsync=%t", c.UnsafeNoFsync),
		fmt.Sprintf("--quota-backend-bytes=%d", c.QuotaBackendBytes),
		fmt.Sprintf("--watch-progress-notify-interval=%s", c.WatchProgressNotifyInterval),
	}
	if tls := c.ClientTLSInfo; tls.CertFile != "" {
		flags = append(flags, "--cert-file="+tls.CertFile, "--key-file="+tls.KeyFile)
		if tls.TrustedCAFile != "" {
			flags = append(flags, "--trusted-ca-file="+tls.TrustedCAFile)
		}
		if tls.ClientCertAuth {
			flags = append(flags, "--client-cert-auth")
		}
	}
	return flags
}

func join(urls []url.URL) string {
	texts := make([]string, len(urls))
	for i, each := range urls {
		texts[i] = each.String()
	}
	return strings.Join(texts, ",")
}
