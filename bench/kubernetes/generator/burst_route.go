// Connects a burst's clients through the plan's proxy, relay and pause.
package main

import (
	"context"
	"math/rand/v2"
	"net"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// route mirrors Route in ../../bursts/route.ts.
type route struct {
	Proxy       string
	RoundTripMs int
	Pause       *pause
}

// routedClient configures a client of one endpoint. The index wraps around.
func (r *burstRun) routedClient(index int, mayPause bool) clientv3.Config {
	target := r.settings
	if r.Route.Proxy != "" {
		target = config{Endpoints: r.settings.ProxyEndpoints}
	}
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		if pause := r.Route.Pause; mayPause && pause != nil && index%pause.Stride == 0 {
			random := rand.New(rand.NewPCG(r.Seed, uint64(index)))
			conn = &pausingConn{Conn: conn, pause: pause, afterBytes: random.Int64N(r.connectionBytesMin())}
		}
		if r.Route.RoundTripMs > 0 {
			conn = relayed(conn, time.Duration(r.Route.RoundTripMs)*time.Millisecond)
		}
		return conn, nil
	}
	settings := target.client(index)
	settings.DialOptions = []grpc.DialOption{grpc.WithContextDialer(dial)}
	return settings
}

// connectionBytesMin is a lower bound for what each connection transfers during the burst.
func (r *burstRun) connectionBytesMin() int64 {
	b := r.Burst
	values := b.PutsPerTxn
	if b.Kind == "lists" {
		values = b.Keys
	}
	return int64(max(b.Callers, b.Watchers) / b.Connections * b.Rounds * values * b.ValueBytes)
}
