package holdfast

import (
	"context"
	"time"
)

// resignTimeout keeps the release of a leader's lock ahead of the lease deadline.
const resignTimeout = 250 * time.Millisecond

// An Election chooses one leader, whose value is stored under a key. The leader holds the lock
// "BUCKET/KEY". If the leader dies, its value is deleted.
type Election struct {
	client      *Client
	bucket, key string
}

// A Leadership is the term of a leader. It has the guarantees of a Lock.
type Leadership struct {
	lock     *Lock
	election Election
	entry    Entry
}

// Election returns the election that publishes its leader's value under key.
func (c *Client) Election(bucket, key string) Election { return Election{c, bucket, key} }

// Campaign waits to become the leader, and publishes value. It has the errors of Client.Lock.
func (e Election) Campaign(ctx context.Context, value []byte) (*Leadership, error) {
	lock, err := e.client.Lock(ctx, e.bucket+"/"+e.key)
	if err != nil {
		return nil, err
	}
	bind := func(body fields) { body["while"] = fields{"key": lock.name} }
	entry, err := e.client.Put(lock.Context(), e.bucket, e.key, value, WithFence(lock.Token()), bind)
	if err != nil {
		lock.Unlock()
		return nil, err
	}
	return &Leadership{lock, e, entry}, nil
}

// Leader returns the value of the current leader. It fails with ErrNotFound if there is none.
func (e Election) Leader(ctx context.Context) (Entry, error) {
	return e.client.Get(ctx, e.bucket, e.key)
}

// Observe calls handle with the value of each leader, and with nil when a leader has gone. It
// returns like Client.Watch.
func (e Election) Observe(ctx context.Context, handle func(*Entry)) error {
	return e.client.Watch(ctx, e.bucket, e.key, func(key string, entry *Entry) {
		if key == e.key {
			handle(entry)
		}
	})
}

// Token returns the fencing token, which increases with every leader.
func (l *Leadership) Token() uint64 { return l.lock.Token() }

// Context returns a context that is canceled when the leadership is lost or resigned.
func (l *Leadership) Context() context.Context { return l.lock.Context() }

// Resign deletes the published value and lets the next candidate lead. It fails only with
// ErrLockLost.
func (l *Leadership) Resign() error {
	ctx, cancel := context.WithTimeout(l.lock.Context(), resignTimeout)
	defer cancel()
	// If this fails, the cluster deletes the value after the release.
	_ = l.election.client.CompareAndDelete(ctx, l.election.bucket, l.election.key, l.entry.Token)
	return l.lock.Unlock()
}
