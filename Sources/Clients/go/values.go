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

// Watch calls handle with the current value of each key that has prefix, and then with every
// change. The entry is nil if the key was deleted or has expired.
//
// Once it has started, the watch resumes after any interruption. It may then omit values that were
// overwritten in the meantime, but always arrives at the current state. It returns when ctx ends or
// the request is refused, and always with an error.
func (c *Client) Watch(ctx context.Context, bucket, prefix string, handle func(key string, entry *Entry)) error {
	// An index that no agent has issued makes the stream start with the current values.
	w := watcher{client: c, bucket: bucket, prefix: prefix, index: "start:0", handle: handle}
	for {
		err := w.follow(ctx)
		if ctx.Err() == nil && (w.tokens == nil || !isTransient(err)) {
			return err
		}
		if !pause(ctx) {
			return ctx.Err()
		}
	}
}

type watcher struct {
	client                *Client
	bucket, prefix, index string
	handle                func(string, *Entry)
	// tokens has the token of each known key. It is nil until the watch has started.
	tokens map[string]uint64
}

func (w *watcher) target(query url.Values) string {
	if w.prefix != "" {
		query.Set("prefix", w.prefix)
	}
	return target(query, "kv", w.bucket)
}

// follow handles the events of one connection.
func (w *watcher) follow(ctx context.Context) error {
	response, err := w.client.open(ctx, "GET", w.target(url.Values{"watch": {"1"}, "since": {w.index}}), nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if w.tokens == nil {
		w.tokens = map[string]uint64{}
	}
	for lines := bufio.NewReader(response.Body); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return w.client.interruption("GET", err)
		}
		var event struct {
			Entry
			Index, Kind, Key string
		}
		if !bytes.HasPrefix(line, []byte("data:")) || json.Unmarshal(line[len("data:"):], &event) != nil {
			continue
		}
		token, isKnown := w.tokens[event.Key]
		switch {
		case event.Kind == "skipped" && event.Key == "" && len(w.tokens) > 0:
			if err := w.reportMissedDeletions(ctx); err != nil {
				return err
			}
		case (event.Kind == "deleted" || event.Kind == "ended") && isKnown:
			delete(w.tokens, event.Key)
			w.handle(event.Key, nil)
		case (event.Kind == "put" || event.Kind == "present") && token != event.Token:
			w.tokens[event.Key] = event.Token
			w.handle(event.Key, &event.Entry)
		}
		if event.Index != "" {
			w.index = event.Index
		}
	}
}

// reportMissedDeletions handles a gap. The current values follow it, but no deletions.
func (w *watcher) reportMissedDeletions(ctx context.Context) error {
	var list struct{ Entries []struct{ Key string } }
	err := w.client.call(ctx, "GET", w.target(url.Values{}), nil, &list)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	exists := map[string]bool{}
	for _, entry := range list.Entries {
		exists[entry.Key] = true
	}
	for key := range w.tokens {
		if !exists[key] {
			delete(w.tokens, key)
			w.handle(key, nil)
		}
	}
	return nil
}
