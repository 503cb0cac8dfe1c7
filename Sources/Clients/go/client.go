// Package holdfast offers singleton processes, locks, leader election, values and tasks from the
// Holdfast agent on this host.
//
//	lock, err := holdfast.NewClient("").Lock(ctx, "migrate")
//	if err != nil {
//		return err
//	}
//	defer lock.Unlock()
//	return migrate(lock.Context(), lock.Token())
package holdfast

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

const (
	systemSocket = "/run/holdfast/holdfast.sock"
	retryDelay   = 100 * time.Millisecond
	// responseTimeout limits a request that does not wait for an event.
	responseTimeout = 15 * time.Second
)

// A Client talks to the agent on this host. It is safe for concurrent use, and needs no closing.
type Client struct {
	socket    string
	transport *http.Transport
}

// NewClient returns a client for the agent's Unix socket. An empty path means $HOLDFAST_SOCKET, and
// otherwise the socket of the system's agent, the user's agent or "holdfast dev".
func NewClient(socket string) *Client {
	if socket == "" {
		socket = findSocket()
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	// With a new connection for each request, a failure shows whether the request was sent.
	return &Client{socket, &http.Transport{DialContext: dial, DisableKeepAlives: true}}
}

func findSocket() string {
	if path := os.Getenv("HOLDFAST_SOCKET"); path != "" {
		return path
	}
	exists := func(path string) bool { _, err := os.Stat(path); return err == nil }
	runtime := os.Getenv("XDG_RUNTIME_DIR")
	for _, path := range []string{systemSocket, runtime + "/holdfast/holdfast.sock"} {
		if exists(path) {
			return path
		}
	}
	found := systemSocket
	for _, directory := range []string{runtime + "/holdfast-dev", fmt.Sprint("/tmp/holdfast-dev-", os.Getuid())} {
		// Another user could otherwise pose as the agent.
		var status syscall.Stat_t
		if syscall.Lstat(directory, &status) != nil || int(status.Uid) != os.Getuid() || status.Mode&0o022 != 0 {
			continue
		}
		pointers, _ := filepath.Glob(directory + "/*")
		for _, pointer := range pointers {
			text, _ := os.ReadFile(pointer)
			if path := strings.TrimSuffix(string(text), "\n") + "/h1/holdfast.sock"; exists(path) {
				if found != systemSocket && found != path {
					return systemSocket
				}
				found = path
			}
		}
	}
	return found
}

// A Location is the process that runs a job or holds a lock.
type Location struct {
	Host  string
	PID   int
	Token uint64
}

// Whereis returns where a job runs or a lock is held. It fails with ErrNotFound if it is nowhere.
func (c *Client) Whereis(ctx context.Context, name string) (Location, error) {
	var key struct {
		Location
		Lock struct{ Holders []Location }
	}
	if err := c.call(ctx, "GET", target(nil, "keys", name), nil, &key); err != nil {
		return Location{}, err
	}
	if len(key.Lock.Holders) > 0 {
		return key.Lock.Holders[0], nil
	}
	if key.PID == 0 {
		return Location{}, fmt.Errorf("%w: '%s' is not running", ErrNotFound, name)
	}
	return key.Location, nil
}

// fields is the body of a request.
type fields map[string]any

func target(query url.Values, segments ...string) string {
	path := "http://holdfast/v1"
	for _, segment := range segments {
		path += "/" + url.PathEscape(segment)
	}
	// The agent does not read "+" as a space.
	return strings.TrimSuffix(path+"?"+strings.ReplaceAll(query.Encode(), "+", "%20"), "?")
}

// open sends a request, and returns its response unless that is an error.
func (c *Client) open(ctx context.Context, method, target string, body fields) (*http.Response, error) {
	var content []byte
	if body != nil {
		var err error
		if content, err = json.Marshal(body); err != nil {
			return nil, &requestError{ErrInvalidRequest, err, err.Error()}
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, target, bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	response, err := c.transport.RoundTrip(request)
	if err != nil {
		return nil, c.interruption(method, err)
	}
	// A failed condition has the same kind of body as a success.
	if response.StatusCode < 400 || response.StatusCode == http.StatusPreconditionFailed {
		return response, nil
	}
	defer response.Body.Close()
	var document errorDocument
	if err := json.NewDecoder(response.Body).Decode(&document); err != nil {
		return nil, c.interruption(method, err)
	}
	return nil, document.err(response.StatusCode)
}

// call sends a request, and decodes its response into result.
func (c *Client) call(ctx context.Context, method, target string, body fields, result any) error {
	return c.callWaiting(ctx, 0, method, target, body, result)
}

// callWaiting is like call, for a request that the agent may hold for the duration wait.
func (c *Client) callWaiting(ctx context.Context, wait time.Duration, method, target string, body fields, result any) error {
	ctx, cancel := context.WithTimeout(ctx, wait+responseTimeout)
	defer cancel()
	response, err := c.open(ctx, method, target, body)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(result); err != nil {
		return c.interruption(method, err)
	}
	return nil
}

// interruption returns the error for a request without a complete response.
func (c *Client) interruption(method string, cause error) error {
	var failure *net.OpError
	if errors.As(cause, &failure) && failure.Op == "dial" {
		return &requestError{ErrUnreachable, cause, fmt.Sprintf(
			"cannot reach the agent: %v (hint: start Holdfast, or set HOLDFAST_SOCKET)", cause)}
	}
	kind := ErrOutcomeUnknown
	if method == "GET" {
		kind = ErrUnreachable
	}
	return &requestError{kind, cause, fmt.Sprintf("no response from the agent at %s: %v", c.socket, cause)}
}

// pause waits before a retry, and returns whether ctx is still active.
func pause(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(retryDelay):
		return true
	}
}

func randomID() string {
	var id [16]byte
	if _, err := rand.Read(id[:]); err != nil {
		panic(err)
	}
	return hex.EncodeToString(id[:])
}
