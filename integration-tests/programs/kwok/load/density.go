package main

import (
	"context"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	appLabel     = "app"
	versionLabel = "version"
	firstVersion = "v1"
)

// density creates the Deployments and waits until all pods run. It measures each pod from creation to running.
func (l *load) density(ctx context.Context) (*latencies, error) {
	err := inParallel(ctx, l.deployments, func(ctx context.Context, number int) error {
		return l.createDeployment(ctx, appName(number))
	})
	if err != nil {
		return nil, err
	}
	for number := range l.deployments {
		if err := l.pods.waitFor(ctx, appName(number), firstVersion, l.replicas); err != nil {
			return nil, err
		}
	}
	if started := l.pods.startups.count(); started != l.podCount() {
		return nil, fmt.Errorf("%d pods started; expected %d", started, l.podCount())
	}
	return &l.pods.startups, nil
}

func (l *load) podCount() int {
	return l.deployments * l.replicas
}

func appName(number int) string {
	return fmt.Sprintf("app-%05d", number)
}

func (l *load) createDeployment(ctx context.Context, app string) error {
	container := corev1.Container{
		Name:  "server",
		Image: "registry.example/server:1",
		Ports: []corev1.ContainerPort{{Name: "http", ContainerPort: 8080}},
		Env:   []corev1.EnvVar{{Name: "APP", Value: app}},
		Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{
			corev1.ResourceCPU:    resource.MustParse("10m"),
			corev1.ResourceMemory: resource.MustParse("32Mi"),
		}},
	}
	deployment := &appsv1.Deployment{
		ObjectMeta: metav1.ObjectMeta{Name: app},
		Spec: appsv1.DeploymentSpec{
			Replicas: new(int32(l.replicas)),
			Selector: &metav1.LabelSelector{MatchLabels: map[string]string{appLabel: app}},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{appLabel: app, versionLabel: firstVersion}},
				Spec:       corev1.PodSpec{Containers: []corev1.Container{container}},
			},
		},
	}
	_, err := l.client.AppsV1().Deployments(namespace).Create(ctx, deployment, metav1.CreateOptions{})
	return err
}
