// Prints its effective UID. The binary is setuid root, so it runs as root where privilege escalation is allowed.
package main

import (
	"fmt"
	"os"
)

func main() {
	fmt.Printf("Effective uid: %d\n", os.Geteuid())
}
