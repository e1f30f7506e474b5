// A CSI driver whose volumes are directories on its node. It serves the upstream provisioner, attacher, resizer and
// snapshotter sidecars, and registers itself with the node.
//
// It runs in a privileged pod that mounts the node's kubelet directory at the same path, with mountPropagation
// Bidirectional. Its arguments are that path and the node name.
package main

import (
	"errors"
	"log"
	"net"
	"os"
	"path/filepath"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	registration "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

const (
	name = "directories.example.com"
	// The topology key that ties a volume to its node.
	topologyKey = "topology.directories.example.com/node"
)

type driver struct {
	kubelet, node string
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: driver KUBELET-DIRECTORY NODE")
	}
	log.Fatal(driver{kubelet: os.Args[1], node: os.Args[2]}.serve())
}

// Returns only on failure. The registration socket is created last, because the node calls the driver as soon as it
// sees it.
func (d driver) serve() error {
	server := grpc.NewServer()
	csi.RegisterIdentityServer(server, identity{})
	csi.RegisterControllerServer(server, controller{driver: d})
	csi.RegisterNodeServer(server, node{driver: d})
	registration.RegisterRegistrationServer(server, registrar{driver: d})
	serveErrors := make(chan error)
	for _, path := range []string{d.socket(), filepath.Join(d.kubelet, "plugins_registry", name+"-reg.sock")} {
		listener, err := listen(path)
		if err != nil {
			return err
		}
		go func() { serveErrors <- server.Serve(listener) }()
	}
	return <-serveErrors
}

// Removes any stale socket left by a killed driver, then listens.
func listen(path string) (net.Listener, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	return net.Listen("unix", path)
}

func (d driver) pluginDir() string {
	return filepath.Join(d.kubelet, "plugins", name)
}

func (d driver) socket() string {
	return filepath.Join(d.pluginDir(), "csi.sock")
}

// Returns the directory of a volume or snapshot. The ID is the name from the create request.
func (d driver) dir(kind, id string) string {
	return filepath.Join(d.pluginDir(), kind, filepath.Base(id))
}

func (d driver) topology() *csi.Topology {
	return &csi.Topology{Segments: map[string]string{topologyKey: d.node}}
}
