// Package conformance builds the upstream Gateway API conformance tests into a binary.
package conformance

import (
	"testing"

	"sigs.k8s.io/gateway-api/conformance"
)

func TestGateways(t *testing.T) {
	conformance.RunConformance(t)
}
