package main

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// clients opens connections and counts the responses on them. client-go falls back silently from protobuf to JSON
// and from a streaming list to a list, and only the counts show it.
type clients struct {
	config *rest.Config
	mutex  sync.Mutex
	counts map[string]int
}

func newClients(kubeconfig string) (*clients, error) {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("read the kubeconfig: %w", err)
	}
	config.QPS = -1
	return &clients{config: config, counts: map[string]int{}}, nil
}

// connect returns a client with a connection of its own, as a separate process would have.
func (c *clients) connect() (kubernetes.Interface, error) {
	config := rest.CopyConfig(c.config)
	// client-go shares a transport among clients unless they have their own dialer.
	config.Dial = (&net.Dialer{}).DialContext
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return counter{clients: c, next: next} })
	return kubernetes.NewForConfig(config)
}

// responses returns the number of responses so far, by their encoding or, for failures, their status.
func (c *clients) responses() map[string]int {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return maps.Clone(c.counts)
}

type counter struct {
	clients *clients
	next    http.RoundTripper
}

func (c counter) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := c.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	c.clients.mutex.Lock()
	defer c.clients.mutex.Unlock()
	c.clients.counts[classify(response)]++
	return response, nil
}

func classify(response *http.Response) string {
	switch {
	case response.StatusCode >= http.StatusBadRequest:
		return fmt.Sprintf("status %d", response.StatusCode)
	case strings.Contains(response.Header.Get("Content-Type"), "protobuf"):
		return "protobuf"
	default:
		return "JSON"
	}
}
