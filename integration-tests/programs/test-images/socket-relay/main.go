// Stands in for the proxy mode of hostpathplugin, by which Kubernetes' tests answer a node in a driver's place: each connection to a Unix
// socket is joined with the next one to a TCP port.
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
	flag.Int("v", 0, "has no effect")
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
