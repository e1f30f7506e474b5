package main

import (
	"fmt"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

var replicas int32 = 3

// Returns all objects that make up a database.
func ownedObjects(namespace, name string) []client.Object {
	meta := metav1.ObjectMeta{Namespace: namespace, Name: name}
	labels := map[string]string{"database": name}
	selector, one := &metav1.LabelSelector{MatchLabels: labels}, intstr.FromInt32(1)
	members := &appsv1.StatefulSet{ObjectMeta: meta, Spec: appsv1.StatefulSetSpec{
		Replicas: &replicas, ServiceName: name, Selector: selector, PodManagementPolicy: appsv1.ParallelPodManagement,
		Template:             corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: memberPodSpec(namespace, name)},
		VolumeClaimTemplates: []corev1.PersistentVolumeClaim{claim()},
	}}
	// Members must find each other before they are ready.
	peers := &corev1.Service{ObjectMeta: meta, Spec: corev1.ServiceSpec{
		ClusterIP: corev1.ClusterIPNone, PublishNotReadyAddresses: true, Selector: labels,
		Ports: []corev1.ServicePort{{Port: 2380}},
	}}
	clientService := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name + "-client"}, Spec: corev1.ServiceSpec{
		Selector: labels, Ports: []corev1.ServicePort{{Port: 2379}},
	}}
	budget := &policyv1.PodDisruptionBudget{ObjectMeta: meta, Spec: policyv1.PodDisruptionBudgetSpec{
		Selector: selector, MaxUnavailable: &one,
	}}
	return []client.Object{peers, clientService, budget, members}
}

func claim() corev1.PersistentVolumeClaim {
	requests := corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	return corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Name: "data"}, Spec: corev1.PersistentVolumeClaimSpec{
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
		Resources:   corev1.VolumeResourceRequirements{Requests: requests},
	}}
}

func memberPodSpec(namespace, name string) corev1.PodSpec {
	address := func(pod string) string { return fmt.Sprintf("http://%s.%s.%s.svc:2380", pod, name, namespace) }
	initialCluster := make([]string, replicas)
	for index := range initialCluster {
		pod := fmt.Sprintf("%s-%d", name, index)
		initialCluster[index] = pod + "=" + address(pod)
	}
	podName := &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: "metadata.name"}}
	health := corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Path: "/health", Port: intstr.FromInt32(2379)}}
	group := int64(1000)
	return corev1.PodSpec{
		SecurityContext: &corev1.PodSecurityContext{FSGroup: &group},
		Containers: []corev1.Container{{
			Name:  "etcd",
			Image: "localhost/etcd:1",
			Args: []string{
				"--name=$(NAME)", "--data-dir=/data/member", "--initial-cluster=" + strings.Join(initialCluster, ","),
				"--listen-peer-urls=http://0.0.0.0:2380", "--initial-advertise-peer-urls=" + address("$(NAME)"),
				"--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://$(NAME):2379",
			},
			Env:             []corev1.EnvVar{{Name: "NAME", ValueFrom: podName}},
			ReadinessProbe:  &corev1.Probe{ProbeHandler: health, PeriodSeconds: 2, TimeoutSeconds: 5},
			VolumeMounts:    []corev1.VolumeMount{{Name: "data", MountPath: "/data"}},
			ImagePullPolicy: corev1.PullIfNotPresent,
		}},
	}
}
