// The client-go load of `cargo xtask bench cluster`.
//
// It reads the name of a step from each line of its input, runs the step, and answers with one line of JSON. So the
// benchmark can read the control plane's CPU time and memory between the steps. A step that fails ends the program.
//
// Apart from the rate limit, the clients have client-go's defaults: protobuf, and streaming lists for informers.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"time"

	"k8s.io/client-go/kubernetes"
)

const namespace = "default"

type options struct {
	kubeconfig  string
	nodes       int
	deployments int
	replicas    int
	informers   int
	updates     int
	timeout     time.Duration
}

// load is what the steps share.
type load struct {
	options
	clients   *clients
	client    kubernetes.Interface
	pods      *tracker
	followers *followers
}

// answer is the result of a step.
type answer struct {
	Seconds    float64        `json:"seconds"`
	P99Seconds *float64       `json:"p99Seconds"`
	Responses  map[string]int `json:"responses"`
}

// A step returns the latencies that it measured, if any.
type step func(*load, context.Context) (*latencies, error)

var steps = map[string]step{
	"prepare": (*load).prepare,
	"density": (*load).density,
	"churn":   (*load).churn,
	"sync":    (*load).syncInformers,
	"follow":  (*load).followUpdates,
	"verify":  (*load).verify,
}

func main() {
	var o options
	flag.StringVar(&o.kubeconfig, "kubeconfig", "", "path of the kubeconfig")
	flag.IntVar(&o.nodes, "nodes", 1, "number of nodes to expect")
	flag.IntVar(&o.deployments, "deployments", 1, "number of Deployments")
	flag.IntVar(&o.replicas, "replicas", 1, "pods of each Deployment")
	flag.IntVar(&o.informers, "informers", 1, "number of pod informers")
	flag.IntVar(&o.updates, "updates", 1, "pod updates that the informers follow")
	flag.DurationVar(&o.timeout, "timeout", time.Minute, "limit for each step")
	flag.Parse()
	if err := serve(o); err != nil {
		log.Fatal(err)
	}
}

func serve(o options) error {
	clients, err := newClients(o.kubeconfig)
	if err != nil {
		return err
	}
	client, err := clients.connect()
	if err != nil {
		return err
	}
	l := &load{options: o, clients: clients, client: client}
	input := bufio.NewScanner(os.Stdin)
	for input.Scan() {
		result, err := l.run(input.Text())
		if err != nil {
			return fmt.Errorf("%s: %w", input.Text(), err)
		}
		if err := json.NewEncoder(os.Stdout).Encode(result); err != nil {
			return err
		}
	}
	return input.Err()
}

func (l *load) run(name string) (answer, error) {
	step, ok := steps[name]
	if !ok {
		return answer{}, fmt.Errorf("no such step")
	}
	ctx, cancel := context.WithTimeout(context.Background(), l.timeout)
	defer cancel()
	started := time.Now()
	measured, err := step(l, ctx)
	seconds := time.Since(started).Seconds()
	if err != nil {
		return answer{}, err
	}
	return answer{Seconds: seconds, P99Seconds: measured.p99Seconds(), Responses: l.clients.responses()}, nil
}
