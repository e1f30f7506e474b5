// A provider for the Secrets Store CSI driver: the fake provider from the driver's module, serving one secret.
//
// Its argument is the socket path where the driver expects it.
package main

import (
	"errors"
	"log"
	"os"

	"sigs.k8s.io/secrets-store-csi-driver/provider/fake"
	"sigs.k8s.io/secrets-store-csi-driver/provider/v1alpha1"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: provider SOCKET")
	}
	if err := serve(os.Args[1]); err != nil {
		log.Fatal(err)
	}
	select {}
}

func serve(socket string) error {
	// A killed provider leaves a stale socket behind.
	if err := os.Remove(socket); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	provider, err := fake.NewMocKCSIProviderServer(socket)
	if err != nil {
		return err
	}
	provider.SetObjects(map[string]string{"rum": "1"})
	provider.SetFiles([]*v1alpha1.File{{Path: "rum", Mode: 0o644, Contents: []byte("under the third cask")}})
	return provider.Start()
}
