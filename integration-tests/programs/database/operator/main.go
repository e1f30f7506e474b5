// A typical operator: for each Database custom resource it creates the objects of an etcd cluster, and reports the
// number of ready members in the status.
package main

import (
	"context"
	"log"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
)

var kind = schema.GroupVersionKind{Group: "databases.example.com", Version: "v1", Kind: "Database"}

type operator struct {
	client.Client
}

func main() {
	ctrl.SetLogger(klog.Background())
	options := ctrl.Options{LeaderElection: true, LeaderElectionID: kind.Group}
	manager, err := ctrl.NewManager(ctrl.GetConfigOrDie(), options)
	if err != nil {
		log.Fatal(err)
	}
	builder := ctrl.NewControllerManagedBy(manager).For(newDatabase()).Owns(&appsv1.StatefulSet{})
	if err := builder.Complete(operator{manager.GetClient()}); err != nil {
		log.Fatal(err)
	}
	if err := manager.Start(ctrl.SetupSignalHandler()); err != nil {
		log.Fatal(err)
	}
}

func newDatabase() *unstructured.Unstructured {
	database := &unstructured.Unstructured{}
	database.SetGroupVersionKind(kind)
	return database
}

func (o operator) Reconcile(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	database := newDatabase()
	err := o.Get(ctx, request.NamespacedName, database)
	// Owned objects are garbage collected with the Database.
	if err != nil || database.GetDeletionTimestamp() != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	for _, object := range ownedObjects(request.Namespace, request.Name) {
		if err := controllerutil.SetControllerReference(database, object, o.Scheme()); err != nil {
			return ctrl.Result{}, err
		}
		if err := client.IgnoreAlreadyExists(o.Create(ctx, object)); err != nil {
			return ctrl.Result{}, err
		}
	}
	members := &appsv1.StatefulSet{}
	if err := o.Get(ctx, request.NamespacedName, members); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	return ctrl.Result{}, o.updateStatus(ctx, database, int64(members.Status.ReadyReplicas))
}

func (o operator) updateStatus(ctx context.Context, database *unstructured.Unstructured, ready int64) error {
	current, found, err := unstructured.NestedInt64(database.Object, "status", "readyMembers")
	if err != nil || found && current == ready {
		return err
	}
	if err := unstructured.SetNestedField(database.Object, ready, "status", "readyMembers"); err != nil {
		return err
	}
	return o.Status().Update(ctx, database)
}
