// Exercises a cluster as client-go applications do: informers that sync by streaming lists, leader election with a
// Lease, writes retried on conflict, and event recording. Exits at the first failure.
//
// Reads the cluster from KUBECONFIG. The only argument is the namespace to work in.
package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/dynamicinformer"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/metadata/metadatainformer"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/client-go/tools/record"
	"k8s.io/client-go/util/retry"
)

const waitTimeout = 60 * time.Second

var configMaps = schema.GroupVersionResource{Version: "v1", Resource: "configmaps"}

// Counts the list requests that informers make.
type listCounter struct {
	next                http.RoundTripper
	lists, initialLists atomic.Int32
}

func (r *listCounter) RoundTrip(request *http.Request) (*http.Response, error) {
	query := request.URL.Query()
	switch {
	case query.Get("sendInitialEvents") == "true":
		r.initialLists.Add(1)
	case request.Method == http.MethodGet && query.Get("watch") == "":
		r.lists.Add(1)
	}
	return r.next.RoundTrip(request)
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 4*waitTimeout)
	defer cancel()
	if err := run(ctx, os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, namespace string) error {
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		return err
	}
	config.QPS, config.Burst = 200, 200
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	for _, step := range []func(context.Context, *rest.Config, kubernetes.Interface, string) error{
		checkInformers, checkLeaderElection, checkRetryOnConflict, checkEventAggregation,
	} {
		if err := step(ctx, config, client, namespace); err != nil {
			return err
		}
	}
	return nil
}

// Checks that typed, dynamic and metadata informers see the same objects without any plain list request.
func checkInformers(ctx context.Context, config *rest.Config, client kubernetes.Interface, namespace string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	configMapClient := client.CoreV1().ConfigMaps(namespace)
	for number := range 300 {
		object := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprintf("early-%03d", number), Labels: map[string]string{"seen": "yes"}}}
		if _, err := configMapClient.Create(ctx, object, metav1.CreateOptions{}); err != nil {
			return fmt.Errorf("create: %w", err)
		}
	}
	counter := &listCounter{}
	countingConfig := rest.CopyConfig(config)
	countingConfig.Wrap(func(next http.RoundTripper) http.RoundTripper { counter.next = next; return counter })
	running, err := startInformers(ctx, countingConfig, namespace)
	if err != nil {
		return err
	}
	if counter.initialLists.Load() != 3 || counter.lists.Load() != 0 {
		return fmt.Errorf("%d streaming lists and %d lists, expected 3 and 0", counter.initialLists.Load(), counter.lists.Load())
	}
	if err := waitForCacheSize(ctx, running, 300); err != nil {
		return err
	}
	late := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "late", Labels: map[string]string{"seen": "yes"}}}
	if _, err := configMapClient.Create(ctx, late, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("create: %w", err)
	}
	if err := waitForCacheSize(ctx, running, 301); err != nil {
		return err
	}
	selected := metav1.ListOptions{LabelSelector: "seen=yes"}
	if err := configMapClient.DeleteCollection(ctx, metav1.DeleteOptions{}, selected); err != nil {
		return fmt.Errorf("delete collection: %w", err)
	}
	return waitForCacheSize(ctx, running, 0)
}

func startInformers(ctx context.Context, config *rest.Config, namespace string) ([]cache.SharedIndexInformer, error) {
	tweak := func(options *metav1.ListOptions) { options.LabelSelector = "seen=yes" }
	typed, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	dynamicClient, err := dynamic.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	metadataClient, err := metadata.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	factory := informers.NewSharedInformerFactoryWithOptions(typed, 0, informers.WithNamespace(namespace), informers.WithTweakListOptions(tweak))
	started := []cache.SharedIndexInformer{
		factory.Core().V1().ConfigMaps().Informer(),
		dynamicinformer.NewFilteredDynamicInformer(dynamicClient, configMaps, namespace, 0, cache.Indexers{}, tweak).Informer(),
		metadatainformer.NewFilteredMetadataInformer(metadataClient, configMaps, namespace, 0, cache.Indexers{}, tweak).Informer(),
	}
	synced := make([]cache.InformerSynced, 0, len(started))
	for _, informer := range started {
		go informer.Run(ctx.Done())
		synced = append(synced, informer.HasSynced)
	}
	syncCtx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	if !cache.WaitForCacheSync(syncCtx.Done(), synced...) {
		return nil, fmt.Errorf("the caches did not sync within %v", waitTimeout)
	}
	return started, nil
}

// Waits until each cache holds count objects.
func waitForCacheSize(ctx context.Context, started []cache.SharedIndexInformer, count int) error {
	var sizes []int
	err := wait.PollUntilContextTimeout(ctx, 50*time.Millisecond, waitTimeout, true, func(context.Context) (bool, error) {
		sizes = sizes[:0]
		allMatch := true
		for _, informer := range started {
			size := len(informer.GetStore().ListKeys())
			sizes = append(sizes, size)
			allMatch = allMatch && size == count
		}
		return allMatch, nil
	})
	if err != nil {
		return fmt.Errorf("the caches hold %v objects, expected %d: %w", sizes, count, err)
	}
	return nil
}

// Checks that one of two candidates becomes the leader, and that the other takes over when it steps down.
func checkLeaderElection(ctx context.Context, config *rest.Config, client kubernetes.Interface, namespace string) error {
	leaders := make(chan string, 2)
	var running sync.WaitGroup
	defer running.Wait()
	stops := map[string]context.CancelFunc{}
	for _, name := range []string{"one", "other"} {
		candidateCtx, stop := context.WithCancel(ctx)
		defer stop()
		stops[name] = stop
		lock, err := resourcelock.New(resourcelock.LeasesResourceLock, namespace, "leader", client.CoreV1(), client.CoordinationV1(),
			resourcelock.ResourceLockConfig{Identity: name})
		if err != nil {
			return err
		}
		running.Go(func() {
			leaderelection.RunOrDie(candidateCtx, leaderelection.LeaderElectionConfig{
				Lock: lock, LeaseDuration: 3 * time.Second, RenewDeadline: 2 * time.Second, RetryPeriod: 200 * time.Millisecond,
				ReleaseOnCancel: true,
				Callbacks: leaderelection.LeaderCallbacks{
					OnStartedLeading: func(context.Context) { leaders <- name },
					OnStoppedLeading: func() {},
				},
			})
		})
	}
	first, err := nextLeader(ctx, leaders)
	if err != nil {
		return err
	}
	stops[first]()
	second, err := nextLeader(ctx, leaders)
	if err != nil || second == first {
		return fmt.Errorf("leadership did not change: first leader %q, second leader %q: %v", first, second, err)
	}
	stops[second]()
	return nil
}

func nextLeader(ctx context.Context, leaders <-chan string) (string, error) {
	select {
	case name := <-leaders:
		return name, nil
	case <-time.After(waitTimeout):
		return "", fmt.Errorf("no leader was elected within %v", waitTimeout)
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// Checks that no update is lost when many writers of one object retry on conflict.
func checkRetryOnConflict(ctx context.Context, config *rest.Config, client kubernetes.Interface, namespace string) error {
	configMapClient := client.CoreV1().ConfigMaps(namespace)
	shared := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "shared"}}
	if _, err := configMapClient.Create(ctx, shared, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("create: %w", err)
	}
	const writers = 8
	results := make(chan error, writers)
	backoff := wait.Backoff{Steps: 100, Duration: 5 * time.Millisecond, Factor: 1.1, Jitter: 0.5, Cap: time.Second}
	for writer := range writers {
		go func() {
			results <- retry.RetryOnConflict(backoff, func() error {
				object, err := configMapClient.Get(ctx, "shared", metav1.GetOptions{})
				if err != nil {
					return err
				}
				if object.Data == nil {
					object.Data = map[string]string{}
				}
				object.Data[fmt.Sprint(writer)] = "was here"
				_, err = configMapClient.Update(ctx, object, metav1.UpdateOptions{})
				return err
			})
		}()
	}
	for range writers {
		if err := <-results; err != nil {
			return fmt.Errorf("update: %w", err)
		}
	}
	object, err := configMapClient.Get(ctx, "shared", metav1.GetOptions{})
	if err != nil || len(object.Data) != writers {
		return fmt.Errorf("found %d of %d updates: %v", len(object.Data), writers, err)
	}
	if err := configMapClient.Delete(ctx, "shared", metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions("another")}); !apierrors.IsConflict(err) {
		return fmt.Errorf("expected a conflict when deleting with the wrong UID precondition, got: %v", err)
	}
	return configMapClient.Delete(ctx, "shared", metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(object.UID))})
}

// Checks that repeated events are aggregated into one object with a count.
func checkEventAggregation(ctx context.Context, config *rest.Config, client kubernetes.Interface, namespace string) error {
	broadcaster := record.NewBroadcaster()
	defer broadcaster.Shutdown()
	broadcaster.StartRecordingToSink(&typedcorev1.EventSinkImpl{Interface: client.CoreV1().Events(namespace)})
	recorder := broadcaster.NewRecorder(scheme.Scheme, corev1.EventSource{Component: "informer"})
	involvedObject := &corev1.ObjectReference{Kind: "ConfigMap", APIVersion: "v1", Name: "absent", Namespace: namespace}
	for range 3 {
		recorder.Event(involvedObject, corev1.EventTypeNormal, "Looked", "looked at it")
	}
	selected := metav1.ListOptions{FieldSelector: "involvedObject.name=absent,reason=Looked"}
	err := wait.PollUntilContextTimeout(ctx, 50*time.Millisecond, waitTimeout, true, func(ctx context.Context) (bool, error) {
		events, err := client.CoreV1().Events(namespace).List(ctx, selected)
		return err == nil && len(events.Items) == 1 && events.Items[0].Count == 3, err
	})
	if err != nil {
		return fmt.Errorf("wait for one event with count 3: %w", err)
	}
	return nil
}
