package holdfast

import (
	"context"
	"os"
	"os/exec"
	"time"
)

// The cluster stops at the end of its input, and so does not outlive tests that are killed.
const testClusterScript = `exec 3<&0; (read -r _ <&3 || kill $$) &
exec holdfast dev --hosts 1 --directory "$0/cluster" >"$0/log" 2>&1`

// TestingT is the part of testing.TB that StartTestCluster uses.
type TestingT interface {
	Helper()
	Fatalf(format string, arguments ...any)
	Cleanup(func())
	Setenv(name, value string)
}

// StartTestCluster starts a real cluster of one host, and returns its client. It needs the program
// holdfast in PATH, and fails the test if the cluster does not start.
//
// The cluster and its data end with the test. Release all locks before that, because a shutdown
// stops their holders.
//
// Meanwhile, the environment selects this cluster for every new client and holdfast command, so that
// the test cannot reach another one. The test therefore cannot be parallel, but its subtests can.
func StartTestCluster(t TestingT) *Client {
	t.Helper()
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatalf("cannot start 'holdfast dev': %v", err)
		}
	}
	// The path of a socket must be short.
	directory, err := os.MkdirTemp("/tmp", "holdfast-test.")
	check(err)
	t.Cleanup(func() { os.RemoveAll(directory) })
	t.Setenv("HOLDFAST_SOCKET", directory+"/cluster/h1/holdfast.sock")
	for _, name := range []string{"HOLDFAST_ADDRESS", "HOLDFAST_CERTIFICATES"} {
		t.Setenv(name, "")
		check(os.Unsetenv(name))
	}
	command := exec.Command("sh", "-c", testClusterScript, directory)
	input, err := command.StdinPipe()
	check(err)
	check(command.Start())
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	exited := make(chan error)
	go func() {
		err := command.Wait()
		cancel()
		exited <- err
	}()
	t.Cleanup(func() {
		input.Close()
		<-exited
	})
	for client := NewClient(""); pause(ctx); {
		if lock, err := client.Lock(ctx, "holdfast-test", NotifyOnLost()); err == nil && lock.Unlock() == nil {
			return client
		}
	}
	log, _ := os.ReadFile(directory + "/log")
	t.Fatalf("'holdfast dev' did not start: %s", log)
	return nil
}
