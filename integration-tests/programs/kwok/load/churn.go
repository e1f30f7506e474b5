package main

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// One Deployment in this many is changed.
const churnDivisor = 5

// change is a write to a Deployment, and the pods that must result.
type change struct {
	name     string
	write    func() error
	version  string
	replicas int
}

// churn rolls out, scales, deletes and recreates Deployments. It measures each API call. The number of calls is
// fixed, so that a slower control plane does not get more work.
func (l *load) churn(ctx context.Context) (*latencies, error) {
	calls := &latencies{}
	count := (l.deployments + churnDivisor - 1) / churnDivisor
	return calls, inParallel(ctx, count, func(ctx context.Context, number int) error {
		app := appName(number)
		for _, change := range l.changes(ctx, app) {
			if err := l.apply(ctx, app, change, calls); err != nil {
				return fmt.Errorf("%s of %s: %w", change.name, app, err)
			}
		}
		return nil
	})
}

// changes end in the state that they start from.
func (l *load) changes(ctx context.Context, app string) []change {
	const nextVersion = "v2"
	deployments := l.client.AppsV1().Deployments(namespace)
	more := l.replicas + (l.replicas+1)/2
	patch := func(body string, subresources ...string) error {
		_, err := deployments.Patch(ctx, app, types.MergePatchType, []byte(body), metav1.PatchOptions{}, subresources...)
		return err
	}
	template := fmt.Sprintf(`{"spec":{"template":{"metadata":{"labels":{%q:%q}}}}}`, versionLabel, nextVersion)
	scale := fmt.Sprintf(`{"spec":{"replicas":%d}}`, more)
	return []change{
		{"rollout", func() error { return patch(template) }, nextVersion, l.replicas},
		{"scaling", func() error { return patch(scale, "scale") }, nextVersion, more},
		{"deletion", func() error { return deployments.Delete(ctx, app, metav1.DeleteOptions{}) }, nextVersion, 0},
		{"creation", func() error { return l.createDeployment(ctx, app) }, firstVersion, l.replicas},
	}
}

// apply makes the change as a deployment tool would: it holds a record meanwhile, and checks the pods afterwards.
func (l *load) apply(ctx context.Context, app string, change change, calls *latencies) error {
	timed := func(call func() error) error {
		defer calls.addSince(time.Now())
		return call()
	}
	configMaps := l.client.CoreV1().ConfigMaps(namespace)
	record := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: app}, Data: map[string]string{"change": change.name}}
	err := timed(func() error {
		_, err := configMaps.Create(ctx, record, metav1.CreateOptions{})
		return err
	})
	if err != nil {
		return err
	}
	if err := timed(change.write); err != nil {
		return err
	}
	if err := l.pods.waitFor(ctx, app, change.version, change.replicas); err != nil {
		return err
	}
	// A controller that acts on a stale cache may still create a surplus pod, and then removes it.
	err = until(ctx, remoteInterval, func() error {
		return timed(func() error { return l.checkPods(ctx, appLabel+"="+app, change.replicas) })
	})
	if err != nil {
		return err
	}
	return timed(func() error { return configMaps.Delete(ctx, app, metav1.DeleteOptions{}) })
}
