package holdfast

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
	"time"
)

const defaultJobWait = 30 * time.Second

// A Spec has the fields of a job in a jobs file. A duration is a string, such as "10s".
//
//	holdfast.Spec{"command": []string{"worker"}, "port": holdfast.Spec{}, "ready": holdfast.Spec{"http": "/"}}
type Spec map[string]any

// A Process is the process of a job that is ready.
type Process struct {
	Location
}

// Run returns the process of a key once it is ready, and starts it from spec if there is none.
// All callers on all hosts get the same process, which keeps the definition that started it.
// "restart" defaults to "on-failure", and a job that has ended is forgotten after a day.
//
// It waits until the deadline of ctx, or for 30 s without one, and needs the rights of "holdfast run".
// It fails with ErrInvalidRequest, which names the field, if spec is invalid, with ErrConflict if the
// job is stopped or has reached its restart limit, and with ErrNotReady if the run that this call
// started has ended or the wait is over.
func (c *Client) Run(ctx context.Context, key string, spec Spec) (Process, error) {
	wait, query := jobWait(ctx)
	query.Set("require_ready", "1")
	var process Process
	if err := c.callWaiting(ctx, wait, "POST", target(query, "keys", key, "run"), fields(spec), &process); err != nil {
		return Process{}, err
	}
	return process, nil
}

// Connect connects to the port or socket of a job on any host, and starts the job if it is on demand.
// A stored template starts its key. The connection is a *net.UnixConn. It never leads to the process
// of another key. io.EOF means that the job has closed it, and after any other end Read fails with
// syscall.ECONNRESET.
//
// It waits up to the timeout of the job's port, or until ctx ends. It fails with ErrNotFound,
// ErrPermissionDenied without a grant, ErrConflict if the job is stopped, ErrNotReady if it has failed
// to start or is not ready in time, and ErrUnavailable if there is no quorum or the template is full.
// Nothing was sent to the job then.
func (c *Client) Connect(ctx context.Context, key string) (net.Conn, error) {
	if strings.IndexFunc(key, func(r rune) bool { return r < ' ' }) >= 0 {
		return nil, &requestError{ErrInvalidRequest, nil, "cannot connect: the key is invalid (hint: use no control characters)"}
	}
	connection, err := new(net.Dialer).DialContext(ctx, "unix", strings.TrimSuffix(c.socket, ".sock")+".d/.any")
	if err != nil {
		return nil, c.interruption("GET", err)
	}
	done := make(chan error, 1)
	go func() { done <- c.nameKey(connection, key) }()
	select {
	case err = <-done:
	case <-ctx.Done():
		err = &requestError{ErrNotReady, ctx.Err(), fmt.Sprintf("cannot reach '%s': %v", key, ctx.Err())}
	}
	if err != nil {
		connection.Close()
		return nil, err
	}
	return connection, nil
}

// nameKey asks the agent to connect its shared socket to a job, and reads the reply.
func (c *Client) nameKey(connection net.Conn, key string) error {
	// The job's first bytes follow the reply, and must stay in the socket.
	first := make([]byte, 1)
	_, err := io.WriteString(connection, key+"\traw\n")
	if err == nil {
		_, err = io.ReadFull(connection, first)
	}
	if err == nil && first[0] != '\n' {
		var refusal struct {
			Status int
			Error  errorDocument
		}
		if err = json.NewDecoder(io.MultiReader(strings.NewReader(string(first)), connection)).Decode(&refusal); err == nil {
			return refusal.Error.err(refusal.Status)
		}
	}
	if err != nil {
		return c.interruption("GET", err)
	}
	return nil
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
