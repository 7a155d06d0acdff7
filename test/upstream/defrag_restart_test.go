// Compiled into etcd's robustness package, whose exploratory test selects this combination only at random.
package robustness

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/failpoint"
	"go.etcd.io/etcd/tests/v3/robustness/scenarios"
)

// A member crashes during defragmentation under Kubernetes traffic and must catch up through the peer proxy, usually from
// a snapshot. Readiness, watch delivery and the final hashes are checked. Linearizability is not, which keeps a run cheap.
func TestRestartAfterDefragCrash(t *testing.T) {
	testRunner.BeforeTest(t)
	all := scenarios.Exploratory(t)
	scenario := all[slices.IndexFunc(all, func(s scenarios.TestScenario) bool {
		return s.Name == "KubernetesHighTraffic/ClusterOfSize3"
	})]
	log := zaptest.NewLogger(t, zaptest.Level(zap.InfoLevel))
	scenario.Failpoint = failpoint.DefragBeforeRenamePanic
	scenario.Profile.KeyValue.MinimalQPS = 0
	scenario.Cluster.Logger = log
	scenario.Cluster.Version = e2e.CurrentVersion
	scenario.Cluster.ServerConfig.SnapshotCount = 50
	scenario.Cluster.ServerConfig.SnapshotCatchUpEntries = 100

	cluster, err := e2e.NewEtcdProcessCluster(t.Context(), t, e2e.WithConfig(&scenario.Cluster))
	require.NoError(t, err)
	defer forcestopCluster(cluster)
	runScenario(t.Context(), t, scenario, log, cluster)
}
