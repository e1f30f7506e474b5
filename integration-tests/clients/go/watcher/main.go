// Caches everything in the cluster, as Argo CD does: it lists and watches every resource in discovery, including those
// added later. It prints each object that is added or deleted, and exits if any request is rejected.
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

// Returns the resources that can be listed and watched. Those of aggregated API servers that are not ready are picked
// up by a later call.
func watchableResources(client discovery.DiscoveryInterface) map[schema.GroupVersionResource]struct{} {
	lists, err := client.ServerPreferredResources()
	if err != nil && !discovery.IsGroupDiscoveryFailedError(err) {
		log.Fatal(err)
	}
	watchable := discovery.FilteredBy(discovery.SupportsAllVerbs{Verbs: []string{"list", "watch"}}, lists)
	return must(discovery.GroupVersionResources(watchable))
}

func watch(informer cache.SharedIndexInformer, resource string) {
	logEvent := func(event string) func(any) {
		return func(object any) {
			fmt.Println(event, resource, must(cache.DeletionHandlingMetaNamespaceKeyFunc(object)))
		}
	}
	must(informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: logEvent("added"), DeleteFunc: logEvent("deleted")}))
	must("", informer.SetWatchErrorHandler(func(_ *cache.Reflector, err error) {
		// The resource type may have been removed.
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
	known, neverStop := map[schema.GroupVersionResource]bool{}, context.Background().Done()
	for ; ; time.Sleep(time.Second) {
		before := len(known)
		for resource := range watchableResources(client) {
			if !known[resource] {
				known[resource] = true
				watch(factory.ForResource(resource).Informer(), resource.GroupResource().String())
			}
		}
		if len(known) > before {
			factory.Start(neverStop)
			factory.WaitForCacheSync(neverStop)
			fmt.Println("synced", len(known), "resources")
		}
	}
}
