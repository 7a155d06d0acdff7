// A burst's calls and watchers, and the checks of their responses. Only etcd's client retries a call.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"regexp"
	"strconv"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"
)

const (
	// Written after the burst, so that a watcher knows when it should have all events.
	endKey       = burstPrefix + "end"
	leaseSeconds = 60
	// HAProxy allows 100 streams on a connection. Further calls queue in the client, with any server.
	proxiedStreamsMax = 95
)

var (
	// ../../bursts/verdict.ts matches this text.
	errWrong = errors.New("wrong response")
	// Ports and IDs would make every message distinct.
	longNumber = regexp.MustCompile(`\d{4,}`)
)

type failures struct {
	sync.Mutex
	counts map[string]int
}

func (f *failures) note(source string, err error) {
	if err != nil {
		f.Lock()
		defer f.Unlock()
		f.counts[source+": "+longNumber.ReplaceAllString(err.Error(), "N")]++
	}
}

func expect(holds bool, what string) error {
	if holds {
		return nil
	}
	return fmt.Errorf("%w: %s", errWrong, what)
}

type burstResult struct {
	Failures         map[string]int `json:"failures"`
	Seconds          float64        `json:"seconds"`
	BystanderSeconds float64        `json:"bystanderSeconds"`
}

func (r *burstRun) run(ctx context.Context) burstResult {
	b, began := r.Burst, time.Now()
	ctx, abort := context.WithCancel(ctx)
	defer abort()
	stopBystander := r.startBystander(ctx, bystander{role: "bystander", client: r.bystander}, abort)
	stopNeighbor := func() time.Duration { return 0 }
	// A proxy can make the streams of a connection wait for each other. The connections of a login burst have no user.
	if r.Route.Proxy != "" && b.Kind != "logins" {
		streams := (b.Callers + b.Watchers/4) / b.Connections
		stopNeighbor = r.startBystander(ctx, bystander{role: "neighbor", client: r.clients[0], onlyRenews: streams > proxiedStreamsMax}, abort)
	}
	var others, created sync.WaitGroup
	received, acknowledged := make([]int, b.Watchers), make([]int, b.Callers)
	startWatchers := func() {
		created.Add(b.Watchers)
		for id := range b.Watchers {
			others.Go(func() { received[id] = r.countEvents(ctx, id, sync.OnceFunc(created.Done)) })
		}
		created.Wait()
	}
	if !b.IsReplay {
		startWatchers()
	}
	if r.Route.Pause != nil {
		r.Route.Pause.isArmed.Store(true)
	}
	others.Go(func() { r.failures.note(r.Background, r.maintain(ctx)) })
	closedLoop(load{Total: b.Callers, Clients: b.Callers}, func(caller int) {
		for round := range b.Rounds {
			err := r.call(ctx, r.clients[caller%len(r.clients)], round*b.Callers+caller)
			if r.failures.note(b.Kind, err); err == nil {
				acknowledged[caller]++
			}
		}
	})
	if b.IsReplay {
		startWatchers()
	}
	_, err := r.operator.Put(ctx, endKey, "")
	r.failures.note("last put", err)
	others.Wait()
	slowest := max(stopBystander(), stopNeighbor())
	if r.Route.Pause != nil && !r.Route.Pause.hasBegun() && len(r.failures.counts) == 0 {
		log.Fatal("no connection paused")
	}

	// A failed write may have been applied.
	least, most := 0, b.Callers*b.Rounds*b.PutsPerTxn
	for _, calls := range acknowledged {
		least += calls * b.PutsPerTxn
	}
	for _, events := range received {
		r.failures.note("watcher", expect(events < 0 || least <= events && events <= most, "number of events"))
	}
	return burstResult{r.failures.counts, time.Since(began).Seconds(), slowest.Seconds()}
}

func (r *burstRun) call(ctx context.Context, client *clientv3.Client, number int) error {
	b := r.Burst
	put := func(id int) clientv3.Op {
		return clientv3.OpPut(keyOf(burstPrefix, id%b.Keys), r.valueOf(id%b.Keys, b.ValueBytes))
	}
	key := keyOf(burstPrefix, number%b.Keys)
	switch b.Kind {
	case "puts", "watches":
		_, err := client.Do(ctx, put(number))
		return err
	case "transactions":
		ops := []clientv3.Op{clientv3.OpGet(key)}
		for offset := range b.PutsPerTxn {
			ops = append(ops, put(number*b.PutsPerTxn+offset))
		}
		response, err := client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), ">", 0)).Then(ops...).Commit()
		if err != nil {
			return err
		}
		return expect(len(response.Responses) == len(ops) && r.areIntact(1, response.Responses[0].GetResponseRange().Kvs...), "results")
	case "gets":
		return r.read(ctx, client, 1, key)
	case "lists":
		return r.read(ctx, client, b.Keys, burstPrefix, clientv3.WithPrefix())
	case "leases":
		return r.useLease(ctx, client, number)
	case "logins":
		response, err := client.Authenticate(ctx, keyOf("user", number%b.Callers), userPassword)
		if err != nil {
			return err
		}
		return r.read(metadata.AppendToOutgoingContext(ctx, "token", response.Token), client, 1, key)
	}
	log.Fatalf("unknown burst %q", b.Kind)
	return nil
}

func (r *burstRun) read(ctx context.Context, client *clientv3.Client, count int, key string, options ...clientv3.OpOption) error {
	response, err := client.Get(ctx, key, options...)
	if err != nil {
		return err
	}
	return expect(response.Count == int64(count) && r.areIntact(count, response.Kvs...), "keys or values")
}

// areIntact checks the number and order of the burst's keys, and their values. Every version of a key has the same value.
func (r *burstRun) areIntact(count int, kvs ...*mvccpb.KeyValue) bool {
	previous := -1
	for _, kv := range kvs {
		if kv == nil || len(kv.Key) < len(burstPrefix) {
			return false
		}
		id, err := strconv.Atoi(string(kv.Key[len(burstPrefix):]))
		if err != nil || id <= previous || string(kv.Value) != r.valueOf(id, r.Burst.ValueBytes) {
			return false
		}
		previous = id
	}
	return len(kvs) == count
}

func (r *burstRun) useLease(ctx context.Context, client *clientv3.Client, number int) error {
	lease, err := client.Grant(ctx, leaseSeconds)
	if err != nil {
		return err
	}
	if _, err = client.Put(ctx, keyOf("/leased/", number), r.valueOf(number, r.Burst.ValueBytes), clientv3.WithLease(lease.ID)); err != nil {
		return err
	}
	if _, err = client.KeepAliveOnce(ctx, lease.ID); err != nil {
		return err
	}
	_, err = client.Revoke(ctx, lease.ID)
	return err
}

// countEvents returns the number of events before endKey, or -1 after it has noted a failure.
func (r *burstRun) countEvents(ctx context.Context, id int, onCreated func()) int {
	defer onCreated()
	// The client opens one stream for each distinct metadata, so up to four watchers of a connection share a stream.
	ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(ctx, "stream", strconv.Itoa(id/len(r.clients)/4)))
	defer cancel()
	options := []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithRev(r.revision + 1)}
	if r.Burst.HasPrevKV {
		options = append(options, clientv3.WithPrevKV())
	}
	responses := r.clients[id%len(r.clients)].Watch(ctx, burstPrefix, options...)
	onCreated()
	events, revision := 0, r.revision
	for response := range responses {
		if err := response.Err(); err != nil {
			r.failures.note("watcher", err)
			return -1
		}
		for _, event := range response.Events {
			if string(event.Kv.Key) == endKey {
				return events
			}
			isOrdered := event.Kv.ModRevision == revision
			if events%r.Burst.PutsPerTxn == 0 {
				isOrdered = event.Kv.ModRevision > revision
			}
			if !isOrdered || !r.areIntact(1, event.Kv) || r.Burst.HasPrevKV && !r.areIntact(1, event.PrevKv) {
				r.failures.note("watcher", expect(false, "event"))
				return -1
			}
			events, revision = events+1, event.Kv.ModRevision
		}
	}
	r.failures.note("watcher", errors.New("closed or timed out before the last event"))
	return -1
}
