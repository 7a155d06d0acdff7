// The clients that run concurrently with a burst: an operator's maintenance, and a bystander's small requests.
package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

const (
	bystanderPause   = 50 * time.Millisecond
	bystanderTimeout = 15 * time.Second
)

// maintain does nothing for a restart or a catch-up, which the launcher performs.
func (r *burstRun) maintain(ctx context.Context) (err error) {
	switch r.Background {
	case "compaction":
		_, err = r.operator.Compact(ctx, r.revision, clientv3.WithCompactPhysical())
	case "defragmentation":
		_, err = clientv3.RetryMaintenanceClient(r.operator, r.operator.ActiveConnection()).Defragment(ctx, &etcdserverpb.DefragmentRequest{})
	case "snapshot":
		snapshot, err := r.operator.SnapshotWithVersion(ctx)
		if err != nil {
			return err
		}
		defer snapshot.Snapshot.Close()
		bytes, err := io.Copy(io.Discard, snapshot.Snapshot)
		if err != nil {
			return err
		}
		return expect(bytes%512 == sha256.Size, "no checksum at the end")
	}
	return err
}

type bystander struct {
	role       string
	client     *clientv3.Client
	onlyRenews bool
}

// startBystander returns a function that stops the bystander and returns the duration of its slowest call.
// A call that exceeds bystanderTimeout decides the verdict, so it aborts the burst.
func (r *burstRun) startBystander(ctx context.Context, b bystander, abort func()) func() time.Duration {
	var isStopped atomic.Bool
	var loops sync.WaitGroup
	slowest := make([]time.Duration, 3)
	repeat := func(index int, name string, call func() error) {
		loops.Go(func() {
			for isLast := false; !isLast && ctx.Err() == nil; time.Sleep(bystanderPause) {
				isLast = isStopped.Load()
				began := time.Now()
				timeout := time.AfterFunc(bystanderTimeout, abort)
				err := call()
				slowest[index] = max(slowest[index], time.Since(began))
				if !timeout.Stop() {
					err = errors.New("took more than " + bystanderTimeout.String())
				}
				r.failures.note(b.role+"'s "+name, err)
			}
		})
	}
	start := func() error {
		// After a restart, this waits for the member.
		lease, err := b.client.Grant(ctx, leaseSeconds)
		if err != nil {
			return err
		}
		// The client's own KeepAlive would hide a broken stream.
		renewals, err := etcdserverpb.NewLeaseClient(b.client.ActiveConnection()).LeaseKeepAlive(ctx, grpc.WaitForReady(true))
		if err != nil {
			return err
		}
		var leaseID atomic.Int64
		leaseID.Store(int64(lease.ID))
		if !b.onlyRenews {
			repeat(0, "put", func() error {
				_, err := b.client.Put(ctx, "/"+b.role, "value", clientv3.WithLease(clientv3.LeaseID(leaseID.Load())))
				return err
			})
			repeat(1, "get", func() error {
				_, err := b.client.Get(ctx, "/"+b.role)
				return err
			})
		}
		repeat(2, "renewal", func() error {
			// Upstream's grpc-proxy answers a further renewal of a lease only after a third of its TTL.
			if r.Route.Proxy == "grpc-proxy" {
				next, err := b.client.Grant(ctx, leaseSeconds)
				if err != nil {
					return err
				}
				leaseID.Store(int64(next.ID))
			}
			// Recv returns the cause of a failed Send.
			_ = renewals.Send(&etcdserverpb.LeaseKeepAliveRequest{ID: leaseID.Load()})
			response, err := renewals.Recv()
			if err == nil && response.TTL <= 0 {
				return errors.New("the lease expired")
			}
			return err
		})
		return nil
	}
	r.failures.note(b.role+"'s lease", start())
	return func() time.Duration {
		isStopped.Store(true)
		loops.Wait()
		return slices.Max(slowest)
	}
}
