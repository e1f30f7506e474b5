// Keeps a copy of everything in the cluster, as Argo CD does: it lists and watches each resource that discovery offers, and those that come
// later. It prints each object that it sees come or go, and ends when it is refused anything.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/dynamicinformer"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// The resources that can be listed and watched. Those of aggregated servers that are not ready come next time.
func resources(client discovery.DiscoveryInterface) map[schema.GroupVersionResource]struct{} {
	lists, err := client.ServerPreferredResources()
	if err != nil && !discovery.IsGroupDiscoveryFailedError(err) {
		log.Fatal(err)
	}
	watchable := discovery.FilteredBy(discovery.SupportsAllVerbs{Verbs: []string{"list", "watch"}}, lists)
	return must(discovery.GroupVersionResources(watchable))
}

func watch(informer cache.SharedIndexInformer, resource string) {
	tell := func(what string) func(any) {
		return func(object any) {
			fmt.Println(what, resource, must(cache.DeletionHandlingMetaNamespaceKeyFunc(object)))
		}
	}
	must(informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: tell("came"), DeleteFunc: tell("went")}))
	must("", informer.SetWatchErrorHandler(func(_ *cache.Reflector, err error) {
		// A kind may have gone.
		if !apierrors.IsNotFound(err) {
			log.Fatalf("%s: %v", resource, err)
		}
	}))
}

func main() {
	config := must(rest.InClusterConfig())
	config.QPS = -1
	client := discovery.NewDiscoveryClientForConfigOrDie(config)
	factory := dynamicinformer.NewDynamicSharedInformerFactory(dynamic.NewForConfigOrDie(config), 0)
	known, never := map[schema.GroupVersionResource]bool{}, context.Background().Done()
	for ; ; time.Sleep(time.Second) {
		before := len(known)
		for resource := range resources(client) {
			if !known[resource] {
				known[resource] = true
				watch(factory.ForResource(resource).Informer(), resource.GroupResource().String())
			}
		}
		if len(known) > before {
			factory.Start(never)
			factory.WaitForCacheSync(never)
			fmt.Println("has all of", len(known), "resources")
		}
	}
}
