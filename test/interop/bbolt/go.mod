module quorate.test/bbolt

go 1.27.0

require go.etcd.io/bbolt v1.4.4

require golang.org/x/sys v0.51.0 // indirect
