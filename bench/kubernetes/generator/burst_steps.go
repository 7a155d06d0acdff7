// The steps of the bursts scenario, which prepare and run one plan. An error during the preparation ends the program.
package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/connectivity"
)

const (
	burstPrefix             = "/burst/"
	valueBytesMax           = 1_000_000
	txnOpsMax               = 128
	rootUser, userPassword  = "root", "password"
	stepTimeout             = 90 * time.Second
	fillers, dialers        = 4, 16
	distinctValues, hotKeys = 4096, txnOpsMax
)

// plan mirrors Plan in ../../bursts/plan.ts.
type plan struct {
	Seed                uint64
	Route               route
	Live, Dead, Backlog series
	IsWarm              bool
	Background          string
	Burst               struct {
		Kind                                                       string
		Connections, Callers, Rounds, Keys, ValueBytes, PutsPerTxn int
		Watchers                                                   int
		HasPrevKV, IsReplay                                        bool
	}
}

type series struct {
	Count      int
	ValueBytes []int
}

type burstRun struct {
	plan
	settings config
	noise    string
	// The operator and the bystander have their own connections, to the leader and to the last endpoint.
	// The operator's connection is always direct.
	operator, bystander *clientv3.Client
	clients             []*clientv3.Client
	// The revision before the burst.
	revision int64
	failures failures
}

func newBurstRun(settings config) *burstRun {
	noise := make([]byte, valueBytesMax+distinctValues)
	rand.NewChaCha8([32]byte{}).Read(noise)
	r := &burstRun{plan: *settings.Plan, settings: settings, noise: string(noise)}
	r.failures.counts = map[string]int{}
	r.operator = must(clientv3.New(settings.client(0)))
	return r
}

func (r *burstRun) step(name string) any {
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	switch name {
	case "fill":
		r.fill(ctx, r.Live, r.Dead)
		must(r.operator.Delete(ctx, "/dead/", clientv3.WithPrefix()))
	case "backlog":
		closedLoop(load{Total: r.Backlog.Count, Clients: fillers}, func(id int) {
			must(r.operator.Do(ctx, r.putOf("/backlog/", r.Backlog, id, hotKeys)))
		})
		if r.IsWarm {
			r.fill(ctx, series{}, series{})
		}
	case "connect":
		r.connect(ctx)
	case "disconnected":
		// The last endpoint was killed. A write on a connection that still seems open would fail with any server.
		for _, client := range append(r.clients, r.operator, r.bystander) {
			if client.Endpoints()[0] == r.bystander.Endpoints()[0] {
				client.ActiveConnection().WaitForStateChange(ctx, connectivity.Ready)
			}
		}
	case "burst":
		return r.run(ctx)
	default:
		log.Fatalf("unknown step %q", name)
	}
	exitOn(ctx.Err())
	return nil
}

func keyOf(prefix string, id int) string { return fmt.Sprintf("%s%07d", prefix, id) }

func (r *burstRun) valueOf(id, bytes int) string { return r.noise[id%distinctValues:][:bytes] }

func (r *burstRun) putOf(prefix string, s series, number, keys int) clientv3.Op {
	return clientv3.OpPut(keyOf(prefix, number%keys), r.valueOf(number, s.ValueBytes[number%len(s.ValueBytes)]))
}

// fill interleaves live keys, dead versions and the burst's keys evenly, so that they share the leaves of the database.
func (r *burstRun) fill(ctx context.Context, live, dead series) {
	parts := []struct {
		series
		prefix string
		keys   int
	}{
		{live, "/live/", live.Count},
		{dead, "/dead/", hotKeys},
		{series{r.Burst.Keys, []int{r.Burst.ValueBytes}}, burstPrefix, r.Burst.Keys},
	}
	steps := max(live.Count, dead.Count, r.Burst.Keys)
	closedLoop(load{Total: fillers, Clients: fillers}, func(slice int) {
		var ops []clientv3.Op
		bytes := 0
		flush := func() {
			must(r.operator.Txn(ctx).Then(ops...).Commit())
			ops, bytes = nil, 0
		}
		for step := slice * steps / fillers; step < (slice+1)*steps/fillers; step++ {
			for _, part := range parts {
				if number := step * part.Count / steps; number < (step+1)*part.Count/steps {
					op := r.putOf(part.prefix, part.series, number, part.keys)
					if len(ops) == txnOpsMax || bytes+len(op.ValueBytes()) > valueBytesMax {
						flush()
					}
					ops, bytes = append(ops, op), bytes+len(op.ValueBytes())
				}
			}
		}
		flush()
	})
}

func (r *burstRun) connect(ctx context.Context) {
	dial := func(settings clientv3.Config, user, password string) *clientv3.Client {
		settings.Username, settings.Password, settings.DialTimeout = user, password, stepTimeout
		client := must(clientv3.New(settings))
		must(client.Get(ctx, "/"))
		return client
	}
	r.clients = make([]*clientv3.Client, r.Burst.Connections)
	// Distant dialers mostly wait, so the same rate of handshakes needs more dialers.
	closedLoop(load{Total: len(r.clients), Clients: dialers + r.Route.RoundTripMs}, func(index int) {
		r.clients[index] = dial(r.routedClient(index, true), "", "")
	})
	last := r.routedClient(len(r.settings.Endpoints)-1, false)
	r.bystander = dial(last, "", "")
	if r.Burst.Kind == "logins" {
		addUser := func(name string) {
			must(r.bystander.UserAdd(ctx, name, userPassword))
			must(r.bystander.UserGrantRole(ctx, name, "root"))
		}
		addUser(rootUser)
		// Each caller has its own user, so that a server cannot reuse a password check.
		closedLoop(load{Total: r.Burst.Callers, Clients: fillers}, func(id int) { addUser(keyOf("user", id)) })
		must(r.bystander.AuthEnable(ctx))
		r.operator, r.bystander = dial(r.settings.client(0), rootUser, userPassword), dial(last, rootUser, userPassword)
	}
	r.revision = must(r.operator.Get(ctx, "/")).Header.Revision
}
