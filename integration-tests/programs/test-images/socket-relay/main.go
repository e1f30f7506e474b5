// Replaces the proxy mode of hostpathplugin, which lets Kubernetes' tests act as a CSI driver for a node. Each
// connection to a Unix socket is relayed to the next connection to a TCP port.
package main

import (
	"flag"
	"io"
	"log"
	"net"
	"os"
	"strings"
)

func main() {
	endpoint := flag.String("endpoint", "", "the path of the socket that the node dials")
	proxy := flag.String("proxy-endpoint", "", "tcp://:PORT, which the test dials")
	flag.Int("v", 0, "ignored")
	flag.Parse()
	tests := must(net.Listen("tcp", strings.TrimPrefix(*proxy, "tcp://")))
	os.Remove(*endpoint)
	node := must(net.Listen("unix", *endpoint))
	for {
		caller, test := must(node.Accept()), must(tests.Accept())
		go relay(caller, test)
		go relay(test, caller)
	}
}

func relay(to, from net.Conn) {
	io.Copy(to, from)
	to.Close()
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
