package holdfast

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"
)

const defaultJobWait = 30 * time.Second

// A Spec has the fields of a job in a jobs file. A duration is a string, such as "10s".
//
//	holdfast.Spec{"command": []string{"worker"}, "port": 8007, "ready": holdfast.Spec{"http": "/"}}
type Spec map[string]any

// A Process is the process of a job that is ready.
type Process struct {
	Location
	// Network and Endpoint are the arguments of net.Dial for the job's port or socket on this host.
	// They are empty if the job has neither, or this host is a witness.
	Network, Endpoint string
}

// Run returns the process of a key once it is ready, and starts it from spec if there is none.
// All callers on all hosts get the same process, which keeps the definition that started it.
//
// It waits until the deadline of ctx, or for 30 s without one, and needs the rights of "holdfast run".
// It fails with ErrInvalidRequest, which names the field, if spec is invalid, and with ErrNotReady if
// the job has ended or the wait is over.
func (c *Client) Run(ctx context.Context, key string, spec Spec) (Process, error) {
	wait, query := jobWait(ctx)
	query.Set("require_ready", "1")
	var process Process
	if err := c.callWaiting(ctx, wait, "POST", target(query, "keys", key, "run"), fields(spec), &process); err != nil {
		return Process{}, err
	}
	if strings.HasPrefix(process.Endpoint, "/") {
		process.Network = "unix"
	} else if process.Endpoint != "" {
		process.Network = "tcp"
	}
	return process, nil
}

// Stop stops a job, waits as long as Run, and returns whether the job has exited. It fails with
// ErrNotFound if there is no such job.
func (c *Client) Stop(ctx context.Context, key string) (hasExited bool, err error) {
	wait, query := jobWait(ctx)
	var job Location
	err = c.callWaiting(ctx, wait, "POST", target(query, "keys", key, "stop"), nil, &job)
	return err == nil && job.Host == "", err
}

// DeleteJob stops and deletes a job, and returns whether it has exited within 20 s. It fails with
// ErrNotFound if there is no such job.
func (c *Client) DeleteJob(ctx context.Context, key string) (hasExited bool, err error) {
	var job Location
	err = c.callWaiting(ctx, defaultJobWait, "DELETE", target(nil, "keys", key), nil, &job)
	return err == nil && job.Host == "", err
}

// jobWait returns a wait that ends early enough for the agent's response to precede the deadline.
func jobWait(ctx context.Context) (time.Duration, url.Values) {
	wait := defaultJobWait
	if deadline, exists := ctx.Deadline(); exists {
		if wait = time.Until(deadline); wait > time.Hour {
			wait = time.Hour
		} else if wait > time.Second {
			wait -= 500 * time.Millisecond
		} else {
			wait /= 2
		}
	}
	return wait, url.Values{"wait": {fmt.Sprintf("%.3f", wait.Seconds())}}
}
