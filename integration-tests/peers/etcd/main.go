// The etcd release that this kube-apiserver is tested with. With Debian's older etcd, kube-apiserver cannot serve lists
// from its cache.
package main

import (
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
)

func main() {
	etcdmain.Main(os.Args)
}
