package holdfast

import (
	"context"
	"fmt"
	"net/url"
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

// A Leadership is the term of a leader. It has the guarantees of a Lock. Its context is also
// canceled when the host is drained, to ask the leader to resign.
type Leadership struct {
	lock     *Lock
	election Election
}

// Election returns the election that publishes its leader's value under key.
func (c *Client) Election(bucket, key string) Election { return Election{c, bucket, key} }

// Campaign waits to become the leader, and publishes value. It has the errors of Client.Lock.
//
// To change the value, call Client.Put with WithFence and the leader's token.
func (e Election) Campaign(ctx context.Context, value []byte, options ...LockOption) (*Leadership, error) {
	lock, err := e.client.acquire(ctx, e.bucket+"/"+e.key, fields{"resigns_on_drain": true}, options)
	if err != nil {
		return nil, err
	}
	_, err = e.client.Put(lock.Context(), e.bucket, e.key, value, WithFence(lock.Token()), WhileHeld(lock.name))
	if err != nil {
		lock.Unlock()
		return nil, err
	}
	return &Leadership{lock, e}, nil
}

// Leader returns the value of the current leader. It fails with ErrNotFound if there is none.
func (e Election) Leader(ctx context.Context) (Entry, error) {
	return e.client.Get(ctx, e.bucket, e.key)
}

// Observe calls handle with the value of the leader, at first and after each change. The value is
// nil if there is no leader, or if this host is cut off and cannot know. It returns like Client.Watch.
func (e Election) Observe(ctx context.Context, handle func(*Entry)) error {
	var leader, reported *Entry
	isCurrent, hasReported := false, false
	report := func(entry *Entry) {
		if !hasReported || entry != reported {
			reported, hasReported = entry, true
			handle(entry)
		}
	}
	return e.client.Watch(ctx, e.bucket, e.key, func(key string, entry *Entry) {
		if key == e.key {
			if leader = entry; isCurrent {
				report(leader)
			}
		}
	}, OnState(func(state bool) {
		if isCurrent = state; isCurrent {
			report(leader)
		} else {
			report(nil)
		}
	}))
}

// Token returns the fencing token, which increases with every leader.
func (l *Leadership) Token() uint64 { return l.lock.Token() }

// Context returns a context that is canceled when the leadership is lost or resigned.
func (l *Leadership) Context() context.Context { return l.lock.Context() }

// Resign deletes the published value and lets the next candidate lead. It fails only with
// ErrLockLost.
func (l *Leadership) Resign() error {
	return l.lock.unlockAfter(func() {
		ctx, cancel := context.WithTimeout(context.Background(), resignTimeout)
		defer cancel()
		// The fence rejects later writes of this leader. If this fails, the cluster deletes the
		// value after the release.
		fence := url.Values{"fence": {fmt.Sprint(l.Token() + 1)}}
		_, _ = l.election.client.write(ctx, "DELETE", l.election.bucket, l.election.key, fence, nil)
	})
}
