// Opens WALs as an etcd server does at startup, and prints the outcome for each: "read", "repaired" or "refused", and the
// index of its last entry. Arguments: WAL directories.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.uber.org/zap"
)

func main() {
	for _, dir := range os.Args[1:] {
		fmt.Println(open(dir))
	}
}

func open(dir string) (outcome string) {
	defer func() {
		if recover() != nil {
			outcome = "refused"
		}
	}()
	outcome = "read"
	for {
		log, err := wal.Open(zap.NewNop(), dir, walpb.Snapshot{})
		if err != nil {
			return "refused"
		}
		_, _, entries, err := log.ReadAll()
		log.Close()
		if err == nil {
			return fmt.Sprintf("%s %d", outcome, len(entries))
		}
		if outcome == "repaired" || !errors.Is(err, io.ErrUnexpectedEOF) || !wal.Repair(zap.NewNop(), dir) {
			return "refused"
		}
		outcome = "repaired"
	}
}
