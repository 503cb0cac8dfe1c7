package holdfast

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"time"
)

// An Entry is a value in the key-value store.
type Entry struct {
	Value []byte `json:"base64"`
	// Token increases with every write. Pass it to IfToken to compare and swap.
	Token uint64
}

// A PutOption changes a write.
type PutOption func(fields)

// IfToken makes a write fail with ErrConflict unless the current value has this token. The token 0
// means that the key does not exist.
func IfToken(token uint64) PutOption {
	return func(body fields) {
		if body["replace"] = false; token != 0 {
			body["if_token"] = token
		}
	}
}

// WithTTL makes the value expire.
func WithTTL(ttl time.Duration) PutOption {
	return func(body fields) { body["until"] = ttl.Seconds() }
}

// WhileAlive makes the value end with this process.
func WhileAlive() PutOption { return bind("pid", os.Getpid()) }

// WhileHeld makes the value end with the current holder of a lock, or the current run of a job.
func WhileHeld(name string) PutOption { return bind("key", name) }

func bind(kind string, value any) PutOption {
	return func(body fields) {
		if body["while"] == nil {
			body["while"] = fields{}
		}
		body["while"].(fields)[kind] = value
	}
}

// WithFence makes a write fail with ErrConflict if an earlier write had a higher fencing token.
func WithFence(token uint64) PutOption {
	return func(body fields) { body["fence"] = token }
}

// Get reads a value from a quorum. It fails with ErrNotFound if the key does not exist.
func (c *Client) Get(ctx context.Context, bucket, key string) (entry Entry, err error) {
	err = c.call(ctx, "GET", target(nil, "kv", bucket, key), nil, &entry)
	return entry, err
}

// Put writes a value. By default it replaces any existing value.
func (c *Client) Put(ctx context.Context, bucket, key string, value []byte, options ...PutOption) (Entry, error) {
	body := fields{"base64": base64.StdEncoding.EncodeToString(value), "replace": true}
	for _, apply := range options {
		apply(body)
	}
	return c.write(ctx, "PUT", bucket, key, nil, body)
}

// Delete deletes a value. It fails with ErrNotFound if the key does not exist.
func (c *Client) Delete(ctx context.Context, bucket, key string) error {
	_, err := c.write(ctx, "DELETE", bucket, key, nil, nil)
	return err
}

// CompareAndDelete is like Delete, but fails with ErrConflict if the value has another token.
func (c *Client) CompareAndDelete(ctx context.Context, bucket, key string, token uint64) error {
	_, err := c.write(ctx, "DELETE", bucket, key, url.Values{"if_token": {fmt.Sprint(token)}}, nil)
	return err
}

func (c *Client) write(ctx context.Context, method, bucket, key string, query url.Values, body fields) (Entry, error) {
	var outcome struct {
		Won     bool
		Refusal string
		Entry   Entry
	}
	if err := c.call(ctx, method, target(query, "kv", bucket, key), body, &outcome); err != nil || outcome.Won {
		return outcome.Entry, err
	}
	kind := ErrConflict
	if method == "DELETE" && outcome.Refusal == "absent" {
		kind = ErrNotFound
	}
	return Entry{}, fmt.Errorf("%w: cannot change '%s/%s': %s", kind, bucket, key, outcome.Refusal)
}

// List returns the sorted keys that have prefix. This host may not know the latest writes.
// It fails with ErrUnavailable without a quorum.
func (c *Client) List(ctx context.Context, bucket, prefix string) (keys []string, err error) {
	return c.list(ctx, bucket, withPrefix(prefix))
}

// ListStale is like List, but also returns what a host without a quorum knows.
func (c *Client) ListStale(ctx context.Context, bucket, prefix string) (keys []string, err error) {
	query := withPrefix(prefix)
	query.Set("stale", "true")
	return c.list(ctx, bucket, query)
}

func (c *Client) list(ctx context.Context, bucket string, query url.Values) (keys []string, err error) {
	for {
		var page struct {
			Entries []struct{ Key string }
			Next    string
		}
		if err := c.call(ctx, "GET", target(query, "kv", bucket), nil, &page); err != nil && !errors.Is(err, ErrNotFound) {
			return nil, err
		}
		for _, entry := range page.Entries {
			keys = append(keys, entry.Key)
		}
		if page.Next == "" {
			return keys, nil
		}
		query.Set("after", page.Next)
	}
}

func withPrefix(prefix string) url.Values {
	if prefix == "" {
		return url.Values{}
	}
	return url.Values{"prefix": {prefix}}
}

// NextNumber allocates the lowest unused number of a sequence. A new sequence is agreed, so it needs
// a quorum and issues no number twice. It fails with ErrConflict if the sequence is exhausted.
func (c *Client) NextNumber(ctx context.Context, sequence string) (uint64, error) {
	return c.nextNumber(ctx, sequence, nil)
}

// NextFreeNumber is NextNumber for a free sequence, in which both sides of a partition can allocate
// the same number. It fails with ErrConflict if the sequence is agreed.
func (c *Client) NextFreeNumber(ctx context.Context, sequence string) (uint64, error) {
	return c.nextNumber(ctx, sequence, url.Values{"agreed": {"0"}})
}

func (c *Client) nextNumber(ctx context.Context, sequence string, query url.Values) (uint64, error) {
	var result struct{ Ranges [1]struct{ First uint64 } }
	err := c.call(ctx, "POST", target(query, "sequences", sequence, "next"), nil, &result)
	return result.Ranges[0].First, err
}

// silenceTimeout is how long an agent that does not hang can be silent. It repeats the state of a
// watch every second.
const silenceTimeout = 5 * time.Second

// A WatchOption changes a watch.
type WatchOption func(*watcher)

// OnState makes a watch call handle with true when the values so far are the current ones, which
// first marks the end of the initial values. It passes false when the host is cut off or its agent
// is down.
func OnState(handle func(isCurrent bool)) WatchOption {
	return func(w *watcher) { w.handleState = handle }
}

// Watch calls handle with the current value of each key that has prefix, and then with the changes.
// The entry is nil if the key was deleted or has expired.
//
// Once it has started, the watch resumes after any interruption. It can omit a value that was soon
// overwritten, but always arrives at the current state. It returns when ctx ends or the request is
// refused, and always with an error.
func (c *Client) Watch(ctx context.Context, bucket, prefix string, handle func(key string, entry *Entry), options ...WatchOption) error {
	w := watcher{client: c, bucket: bucket, query: withPrefix(prefix), handle: handle, handleState: func(bool) {}}
	w.query.Set("watch", "1")
	w.query.Set("state", "1")
	for _, apply := range options {
		apply(&w)
	}
	for {
		err := w.follow(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		} else if w.tokens == nil || !isTransient(err) {
			return err
		}
		w.setState("stale")
		pause(ctx)
	}
}

type watcher struct {
	client        *Client
	bucket, state string
	query         url.Values
	handle        func(string, *Entry)
	handleState   func(bool)
	// tokens has the token of each known key. It is nil until the watch has started.
	tokens map[string]uint64
	// missing has the keys that were not listed since the last gap, in which they may have been deleted.
	missing map[string]bool
}

type watchEvent struct {
	Entry
	Index, Kind, Key string
}

// follow handles the events of one connection.
func (w *watcher) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(responseTimeout, cancel)
	defer silence.Stop()
	response, err := w.client.open(ctx, "GET", target(w.query, "kv", w.bucket), nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if w.tokens == nil {
		w.tokens = map[string]uint64{}
	}
	for lines := bufio.NewReader(response.Body); ; {
		silence.Reset(silenceTimeout)
		line, err := lines.ReadBytes('\n')
		if silence.Stop(); err != nil {
			return w.client.interruption("GET", err)
		}
		var event watchEvent
		if bytes.HasPrefix(line, []byte("data:")) && json.Unmarshal(line[len("data:"):], &event) == nil {
			w.apply(event)
		}
	}
}

func (w *watcher) apply(event watchEvent) {
	switch event.Kind {
	case "skipped":
		w.missing = map[string]bool{}
		for key := range w.tokens {
			w.missing[key] = true
		}
	case "current":
		for key := range w.missing {
			w.remove(key)
		}
		fallthrough
	case "stale":
		w.setState(event.Kind)
	case "deleted", "ended":
		w.remove(event.Key)
	case "put", "present":
		if delete(w.missing, event.Key); w.tokens[event.Key] != event.Token {
			w.tokens[event.Key] = event.Token
			w.handle(event.Key, &event.Entry)
		}
	}
	if event.Index != "" {
		w.query.Set("since", event.Index)
	}
}

func (w *watcher) remove(key string) {
	delete(w.missing, key)
	if _, isKnown := w.tokens[key]; isKnown {
		delete(w.tokens, key)
		w.handle(key, nil)
	}
}

func (w *watcher) setState(state string) {
	if w.state != state {
		w.state = state
		w.handleState(state == "current")
	}
}
