// The requests of Kubernetes API servers, one per member, and the checks of their responses.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	podBytes, leaseBytes, nodeBytes = 5_000, 900, 10_000

	registry   = "/registry/"
	namespaces = 50
	pageKeys   = 500
	// A replay has the same length at any larger size, because upstream's time grows with the square of the length.
	replayedEventsMax = 25_000
	requestTimeout    = 2 * time.Minute
	scanTimeout       = 30 * time.Minute
	retryPause        = 100 * time.Millisecond
)

type object struct {
	key, value  string
	updating    sync.Mutex
	modRevision int64
}

type workload struct {
	clients                  []*clientv3.Client
	pods, leases, nodes, all []*object
	// The revision after the first load, which creates the objects, and after the latest load.
	created, revision int64
	// The last revision that each client's watcher has received.
	watched []atomic.Int64
	retries atomic.Int64
}

func newWorkload(settings config) *workload {
	w := &workload{}
	for index := range settings.Endpoints {
		w.clients = append(w.clients, must(clientv3.New(settings.client(index))))
	}
	w.pods = newObjects("pods", settings.Pods, cmp.Or(settings.PodBytes, podBytes))
	w.leases = newObjects("leases", settings.Nodes, leaseBytes)
	w.nodes = newObjects("minions", settings.Nodes, nodeBytes)
	w.all = slices.Concat(w.pods, w.leases, w.nodes)
	return w
}

// newObjects returns objects with distinct values, in an order unrelated to their keys. The values overlap in memory.
func newObjects(resource string, count, valueBytes int) []*object {
	source := rand.NewChaCha8([32]byte{})
	noise := make([]byte, count+valueBytes)
	source.Read(noise)
	values := string(noise)
	objects := make([]*object, count)
	for at, id := range rand.New(source).Perm(count) {
		key := fmt.Sprintf("%s%s/namespace-%d/name-%d", registry, resource, id%namespaces, id)
		objects[at] = &object{key: key, value: values[id : id+valueBytes]}
	}
	return objects
}

func (w *workload) perform(operation string, number int, random *rand.Rand) {
	client := w.clients[number%len(w.clients)]
	oneOf := func(objects []*object) *object { return objects[random.IntN(len(objects))] }
	switch operation {
	case "create":
		w.compareAndSwap(client, w.all[number])
	case "get":
		w.get(client, oneOf(w.pods))
	case "update":
		w.compareAndSwap(client, oneOf(w.pods))
	case "mixed":
		switch share := random.Float64(); {
		case share < 0.30:
			w.get(client, oneOf(w.pods))
		case share < 0.45:
			w.compareAndSwap(client, oneOf(w.pods))
		case share < 0.50:
			w.compareAndSwap(client, oneOf(w.nodes))
		default:
			w.compareAndSwap(client, oneOf(w.leases))
		}
	case "interleaved":
		if number%10 < 3 {
			w.get(client, oneOf(w.pods))
		} else {
			// In turn, so that no update waits for another update of its pod.
			w.compareAndSwap(client, w.pods[number%len(w.pods)])
		}
	case "list":
		w.listPods(client)
	case "replay":
		ctx, cancel := context.WithTimeout(context.Background(), scanTimeout)
		defer cancel()
		var received atomic.Int64
		received.Store(max(w.created, w.revision-replayedEventsMax))
		watch(ctx, client, &received, w.revision)
	case "compact":
		ctx, cancel := context.WithTimeout(context.Background(), scanTimeout)
		defer cancel()
		_, err := client.Compact(ctx, w.revision, clientv3.WithCompactPhysical())
		exitOn(err)
	default:
		log.Fatalf("unknown operation %q", operation)
	}
}

// request retries, because an overloaded member rejects requests or lets them time out.
func (w *workload) request(client *clientv3.Client, op clientv3.Op) (response clientv3.OpResponse, wasRetried bool) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	var firstError error
	for ctx.Err() == nil {
		response, err := client.Do(ctx, op)
		if err == nil {
			return response, firstError != nil
		}
		if firstError == nil {
			firstError = err
			w.retries.Add(1)
		}
		time.Sleep(retryPause)
	}
	log.Fatalf("a request failed for %v: %v", requestTimeout, firstError)
	return
}

func (w *workload) compareAndSwap(client *clientv3.Client, o *object) {
	o.updating.Lock()
	defer o.updating.Unlock()
	response, wasRetried := w.request(client, clientv3.OpTxn(
		[]clientv3.Cmp{clientv3.Compare(clientv3.ModRevision(o.key), "=", o.modRevision)},
		[]clientv3.Op{clientv3.OpPut(o.key, o.value)},
		[]clientv3.Op{clientv3.OpGet(o.key)},
	))
	switch txn := response.Txn(); {
	case txn.Succeeded:
		o.modRevision = txn.Header.Revision
	case wasRetried: // An earlier attempt was applied.
		o.modRevision = txn.Responses[0].GetResponseRange().Kvs[0].ModRevision
	default:
		log.Fatalf("%s is not at revision %d", o.key, o.modRevision)
	}
}

func (w *workload) get(client *clientv3.Client, o *object) {
	response, _ := w.request(client, clientv3.OpGet(o.key))
	if kvs := response.Get().Kvs; len(kvs) != 1 || string(kvs[0].Value) != o.value {
		log.Fatalf("%s is missing or has a wrong value", o.key)
	}
}

func (w *workload) listPods(client *clientv3.Client) {
	key, listed := registry+"pods/", 0
	end := clientv3.WithRange(clientv3.GetPrefixRangeEnd(key))
	for {
		response, _ := w.request(client, clientv3.OpGet(key, end, clientv3.WithLimit(pageKeys), clientv3.WithRev(w.revision)))
		page := response.Get()
		listed += len(page.Kvs)
		if !page.More {
			break
		}
		key = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
	}
	if listed != len(w.pods) {
		log.Fatalf("listed %d of %d pods", listed, len(w.pods))
	}
}

// syncWatchers waits until each client's watcher has all events, so that they count toward the CPU time of the load that
// caused them. The first call starts the watchers.
func (w *workload) syncWatchers() {
	// A linearizable read waits until its member has applied the load.
	for _, client := range w.clients {
		response, _ := w.request(client, clientv3.OpGet(registry))
		w.revision = response.Get().Header.Revision
	}
	if w.watched == nil {
		w.created, w.watched = w.revision, make([]atomic.Int64, len(w.clients))
		for at, client := range w.clients {
			w.watched[at].Store(w.created)
			go watch(context.Background(), client, &w.watched[at], math.MaxInt64)
		}
	}
	deadline := time.Now().Add(scanTimeout)
	for at := range w.watched {
		for w.watched[at].Load() < w.revision {
			if time.Now().After(deadline) {
				log.Fatalf("a watcher stalled at revision %d of %d", w.watched[at].Load(), w.revision)
			}
			time.Sleep(time.Millisecond)
		}
	}
}

// watch advances received up to last. Each revision is one update that writes the object's value again.
func watch(ctx context.Context, client *clientv3.Client, received *atomic.Int64, last int64) {
	responses := client.Watch(ctx, registry, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithRev(received.Load()+1))
	for received.Load() < last {
		response, isOpen := <-responses
		exitOn(response.Err())
		if !isOpen {
			log.Fatalf("a watch was closed after revision %d", received.Load())
		}
		for _, event := range response.Events {
			if expected := received.Add(1); event.Kv.ModRevision != expected {
				log.Fatalf("a watcher received revision %d instead of %d", event.Kv.ModRevision, expected)
			}
			if event.PrevKv == nil || string(event.PrevKv.Value) != string(event.Kv.Value) {
				log.Fatalf("the previous value at revision %d is missing or wrong", event.Kv.ModRevision)
			}
		}
	}
}
