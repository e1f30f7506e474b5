// Binaries for the pods of the Kubernetes e2e tests outside the conformance suite. The clients' module lacks some of their dependencies.
module xebec.example/test-images

go 1.25.0

tool (
	k8s.io/kubernetes/test/images/regression-issue-74839
	k8s.io/kubernetes/test/images/resource-consumer
	k8s.io/kubernetes/test/images/resource-consumer/consume-cpu
)

require (
	bitbucket.org/bertimus9/systemstat v0.5.0 // indirect
	golang.org/x/sys v0.38.0 // indirect
	k8s.io/kubernetes v1.35.1 // indirect
	k8s.io/utils v0.0.0-20251002143259-bc988d571ff4 // indirect
)
