package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
)

// The annotation that holds the number of an update.
const updateAnnotation = "bench.example/update"

// followers is what the informers' handlers share with the writers.
type followers struct {
	updates []update
	delays  latencies
}

type update struct {
	sent    atomic.Pointer[time.Time]
	missing atomic.Int32
	// Closed when every informer has seen the update.
	seen chan struct{}
}

// syncInformers starts the informers at once, each on its own connection, and waits until each has all pods.
func (l *load) syncInformers(ctx context.Context) (*latencies, error) {
	l.followers = &followers{updates: make([]update, l.updates)}
	var informers []cache.SharedIndexInformer
	for range l.informers {
		client, err := l.clients.connect()
		if err != nil {
			return nil, err
		}
		informer, err := startInformer(client, cache.ResourceEventHandlerFuncs{UpdateFunc: l.followers.observe})
		if err != nil {
			return nil, err
		}
		informers = append(informers, informer)
	}
	for _, informer := range informers {
		if err := waitForSync(ctx, informer); err != nil {
			return nil, err
		}
		if count := len(informer.GetStore().ListKeys()); count != l.podCount() {
			return nil, fmt.Errorf("an informer has %d pods; expected %d", count, l.podCount())
		}
	}
	return nil, nil
}

// followUpdates annotates pods. It measures from sending each patch to its arrival at each informer.
func (l *load) followUpdates(ctx context.Context) (*latencies, error) {
	keys := l.pods.informer.GetStore().ListKeys()
	slices.Sort(keys)
	err := inParallel(ctx, l.updates, func(ctx context.Context, number int) error {
		_, name, err := cache.SplitMetaNamespaceKey(keys[number%len(keys)])
		if err != nil {
			return err
		}
		return l.sendUpdate(ctx, name, number)
	})
	if err != nil {
		return nil, err
	}
	if count := l.followers.delays.count(); count != l.updates*l.informers {
		return nil, fmt.Errorf("the informers saw %d updates; expected %d", count, l.updates*l.informers)
	}
	return &l.followers.delays, nil
}

// sendUpdate waits for all informers, so that the delays do not measure a queue in this program.
func (l *load) sendUpdate(ctx context.Context, pod string, number int) error {
	update := &l.followers.updates[number]
	update.seen = make(chan struct{})
	update.missing.Store(int32(l.informers))
	update.sent.Store(new(time.Now()))
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:"%d"}}}`, updateAnnotation, number)
	_, err := l.client.CoreV1().Pods(namespace).Patch(ctx, pod, types.MergePatchType, patch, metav1.PatchOptions{})
	if err != nil {
		return err
	}
	select {
	case <-update.seen:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%d informers did not see the update of %s: %w", update.missing.Load(), pod, ctx.Err())
	}
}

func (f *followers) observe(before, after any) {
	value := after.(*corev1.Pod).Annotations[updateAnnotation]
	number, err := strconv.Atoi(value)
	if err != nil || value == before.(*corev1.Pod).Annotations[updateAnnotation] {
		return
	}
	update := &f.updates[number]
	f.delays.addSince(*update.sent.Load())
	if update.missing.Add(-1) == 0 {
		close(update.seen)
	}
}
