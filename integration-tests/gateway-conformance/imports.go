//go:build tools

// Package conformance imports the server that runs in the tests' pods, so that `go mod tidy` keeps its dependencies.
package conformance

import _ "sigs.k8s.io/gateway-api/conformance/echo-basic"
