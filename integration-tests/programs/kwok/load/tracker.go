package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	coreinformers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
)

// tracker watches the pods of all Deployments, so that waiting for them costs the control plane no requests.
type tracker struct {
	informer cache.SharedIndexInformer
	mutex    sync.Mutex
	apps     map[string]map[types.UID]*trackedPod
	// From the first event of a pod to the one that shows it running.
	startups latencies
}

type trackedPod struct {
	firstSeen time.Time
	version   string
	running   bool
}

// startInformer runs a pod informer for the rest of the program.
func startInformer(client kubernetes.Interface, handler cache.ResourceEventHandler) (cache.SharedIndexInformer, error) {
	informer := coreinformers.NewPodInformer(client, namespace, 0, cache.Indexers{})
	if _, err := informer.AddEventHandler(handler); err != nil {
		return nil, err
	}
	go informer.RunWithContext(context.Background())
	return informer, nil
}

// waitForSync polls more often than client-go's WaitForCacheSync, which would round the time up to 100 ms.
func waitForSync(ctx context.Context, informer cache.SharedIndexInformer) error {
	return until(ctx, localInterval, func() error {
		if !informer.HasSynced() {
			return fmt.Errorf("an informer has not synced")
		}
		return nil
	})
}

func startTracker(ctx context.Context, client kubernetes.Interface) (*tracker, error) {
	t := &tracker{apps: map[string]map[types.UID]*trackedPod{}}
	informer, err := startInformer(client, cache.ResourceEventHandlerFuncs{
		AddFunc:    t.observe,
		UpdateFunc: func(_, object any) { t.observe(object) },
		DeleteFunc: t.forget,
	})
	if err != nil {
		return nil, err
	}
	t.informer = informer
	return t, waitForSync(ctx, informer)
}

func (t *tracker) observe(object any) {
	pod := object.(*corev1.Pod)
	app := pod.Labels[appLabel]
	t.mutex.Lock()
	defer t.mutex.Unlock()
	if t.apps[app] == nil {
		t.apps[app] = map[types.UID]*trackedPod{}
	}
	tracked := t.apps[app][pod.UID]
	if tracked == nil {
		tracked = &trackedPod{firstSeen: time.Now(), version: pod.Labels[versionLabel]}
		t.apps[app][pod.UID] = tracked
	}
	if isRunning(pod) && !tracked.running {
		t.startups.addSince(tracked.firstSeen)
	}
	tracked.running = isRunning(pod)
}

func (t *tracker) forget(object any) {
	if missed, ok := object.(cache.DeletedFinalStateUnknown); ok {
		object = missed.Obj
	}
	pod := object.(*corev1.Pod)
	t.mutex.Lock()
	defer t.mutex.Unlock()
	delete(t.apps[pod.Labels[appLabel]], pod.UID)
}

// waitFor waits until the app has exactly this many pods, all running and of this version.
func (t *tracker) waitFor(ctx context.Context, app, version string, replicas int) error {
	return until(ctx, localInterval, func() error {
		t.mutex.Lock()
		defer t.mutex.Unlock()
		running := 0
		for _, pod := range t.apps[app] {
			if pod.running && pod.version == version {
				running++
			}
		}
		if all := len(t.apps[app]); all != replicas || running != replicas {
			return fmt.Errorf("%s has %d pods, of which %d run %s; expected %d", app, all, running, version, replicas)
		}
		return nil
	})
}

func isRunning(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodRunning && pod.Spec.NodeName != "" && pod.DeletionTimestamp == nil
}
