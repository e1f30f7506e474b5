package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// prepare waits until all nodes accept pods, and starts watching pods.
func (l *load) prepare(ctx context.Context) (*latencies, error) {
	err := until(ctx, remoteInterval, func() error { return l.checkNodes(ctx) })
	if err != nil {
		return nil, err
	}
	l.pods, err = startTracker(ctx, l.client)
	return nil, err
}

// verify reads the whole state back. Only the status of Deployments may lag behind the watch.
func (l *load) verify(ctx context.Context) (*latencies, error) {
	if err := errors.Join(l.checkNodes(ctx), l.checkPods(ctx, "", l.podCount())); err != nil {
		return nil, err
	}
	return nil, until(ctx, remoteInterval, func() error { return l.checkDeployments(ctx) })
}

func (l *load) checkNodes(ctx context.Context) error {
	nodes, err := l.client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, node := range nodes.Items {
		if !slices.ContainsFunc(node.Status.Conditions, isReady) || len(node.Spec.Taints) > 0 || node.Spec.PodCIDR == "" {
			return fmt.Errorf("%s does not accept pods: %v, %v", node.Name, node.Spec, node.Status.Conditions)
		}
	}
	leases, err := l.client.CoordinationV1().Leases(corev1.NamespaceNodeLease).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	if len(nodes.Items) != l.nodes || len(leases.Items) != l.nodes {
		return fmt.Errorf("%d nodes have %d Leases; expected %d", len(nodes.Items), len(leases.Items), l.nodes)
	}
	return nil
}

func isReady(condition corev1.NodeCondition) bool {
	return condition.Type == corev1.NodeReady && condition.Status == corev1.ConditionTrue
}

// checkPods checks that the selector matches exactly this many pods, and that all run.
func (l *load) checkPods(ctx context.Context, selector string, expected int) error {
	pods, err := l.client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: selector})
	if err != nil {
		return err
	}
	if len(pods.Items) != expected {
		return fmt.Errorf("the list has %d pods; expected %d", len(pods.Items), expected)
	}
	for _, pod := range pods.Items {
		if !isRunning(&pod) || pod.Status.PodIP == "" {
			return fmt.Errorf("%s is not running: %v", pod.Name, pod.Status)
		}
	}
	return nil
}

func (l *load) checkDeployments(ctx context.Context) error {
	deployments, err := l.client.AppsV1().Deployments(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	if len(deployments.Items) != l.deployments {
		return fmt.Errorf("the list has %d Deployments; expected %d", len(deployments.Items), l.deployments)
	}
	for _, deployment := range deployments.Items {
		if int(deployment.Status.AvailableReplicas) != l.replicas {
			return fmt.Errorf("%s is not available: %v", deployment.Name, deployment.Status)
		}
	}
	return nil
}
