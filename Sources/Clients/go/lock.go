package holdfast

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// restartTimeout is how long to repeat a request while the agent restarts.
	restartTimeout = time.Minute
	// adoptionTimeout is how long a new agent may report a lock as unknown before it has heard
	// from the guard.
	adoptionTimeout = 8 * time.Second
	// releaseTimeout is how long to wait for the commit of a release, which the agent completes in
	// any case.
	releaseTimeout   = 3 * time.Second
	maxEarlierNonces = 64
)

// A Lock is a cluster-wide lock that this process holds. It survives a restart of the agent.
//
// If the host loses the quorum, the lock's context is canceled. Unless Unlock is then called before
// the host's lease expires, this process is killed, with the processes that it has started under
// the lock. The lock passes on only after that. If the agent itself is down or hangs for that long,
// the process is killed without warning.
type Lock struct {
	client   *Client
	name, id string
	token    uint64
	ctx      context.Context
	cancel   context.CancelFunc
	// disconnect closes the connection, which releases the lock.
	disconnect context.CancelFunc
	// ended is closed when no more updates follow.
	ended       chan struct{}
	loss        atomic.Pointer[requestError]
	isReleasing atomic.Bool
	unlock      sync.Once
}

type lockUpdate struct {
	State, ID string
	Token     uint64
	Error     *errorDocument
}

// A lockStream is the response to a lock request.
type lockStream struct {
	*json.Decoder
	io.Closer
}

// Lock waits for the lock name. Requests from all hosts and goroutines are served in order, so a
// goroutine that already holds the lock waits for itself.
//
// ctx limits only the wait. If its deadline passes, the error is both ErrBusy and
// context.DeadlineExceeded. After any error, the lock is not held.
func (c *Client) Lock(ctx context.Context, name string) (*Lock, error) {
	return c.acquire(ctx, name, fields{})
}

// TryLock is like Lock, but fails with ErrBusy instead of waiting for another holder.
func (c *Client) TryLock(ctx context.Context, name string) (*Lock, error) {
	return c.acquire(ctx, name, fields{"timeout": 0})
}

// Token returns the fencing token, which increases with every grant.
func (l *Lock) Token() uint64 { return l.token }

// Context returns a context that is canceled when the lock is lost or released.
func (l *Lock) Context() context.Context { return l.ctx }

// Unlock releases the lock. It fails only with ErrLockLost, and can be called again.
func (l *Lock) Unlock() error {
	l.unlock.Do(func() {
		l.isReleasing.Store(true)
		l.cancel()
		l.release(l.id, l.ended)
		l.disconnect()
	})
	if loss := l.loss.Load(); loss != nil {
		return loss
	}
	return nil
}

func (c *Client) acquire(ctx context.Context, name string, body fields) (*Lock, error) {
	l := &Lock{client: c, name: name, ended: make(chan struct{})}
	// The connection must outlive ctx, but ends with it until the lock is granted.
	connection, disconnect := context.WithCancel(context.Background())
	decided, watched := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(watched)
		select {
		case <-ctx.Done():
			disconnect()
		case <-decided:
		}
	}()
	stream, unanswered, err := l.requestUntilGranted(connection, body)
	close(decided)
	<-watched
	if err == nil && connection.Err() == nil {
		l.ctx, l.cancel = context.WithCancel(context.Background())
		l.disconnect = disconnect
		go l.follow(connection, stream)
		return l, nil
	}
	disconnect()
	// An agent may have granted one of these requests just before it exited.
	for _, nonce := range unanswered {
		go l.release(nonce, nil)
	}
	if ctx.Err() == context.DeadlineExceeded && (err == nil || errors.Is(err, context.Canceled)) {
		return nil, &requestError{ErrBusy, ctx.Err(), fmt.Sprintf("cannot lock '%s': the deadline has passed", name)}
	} else if ctx.Err() != nil && (err == nil || errors.Is(err, context.Canceled)) {
		return nil, ctx.Err()
	}
	return nil, err
}

// requestUntilGranted repeats the request while the agent restarts. It also returns the nonces of
// the requests that may hold the lock.
func (l *Lock) requestUntilGranted(ctx context.Context, body fields) (*lockStream, []string, error) {
	unanswered, lastContact := []string{}, time.Now()
	for {
		nonce := randomID()
		body["nonce"], body["earlier"] = nonce, unanswered
		stream, err := l.open(ctx, body)
		for err == nil {
			var update lockUpdate
			if err = stream.Decode(&update); err != nil {
				err, lastContact = l.client.interruption("POST", err), time.Now()
			} else if unanswered = nil; update.State == "held" {
				l.id, l.token = update.ID, update.Token
				return stream, []string{update.ID}, nil
			} else if update.Error != nil {
				err = update.Error.err(0)
			}
		}
		if stream != nil {
			stream.Close()
		}
		if errors.Is(err, ErrOutcomeUnknown) {
			if unanswered = append(unanswered, nonce); len(unanswered) > maxEarlierNonces {
				unanswered = unanswered[1:]
			}
		}
		if !isTransient(err) || len(unanswered) == 0 {
			return nil, unanswered, err
		}
		if time.Since(lastContact) > restartTimeout {
			return nil, unanswered, fmt.Errorf("%w: cannot lock '%s': %v", ErrUnreachable, l.name, err)
		}
		if !pause(ctx) {
			return nil, unanswered, ctx.Err()
		}
	}
}

func (l *Lock) open(ctx context.Context, body fields) (*lockStream, error) {
	response, err := l.client.open(ctx, "POST", target(nil, "locks", l.name), body)
	if err != nil {
		return nil, err
	}
	return &lockStream{json.NewDecoder(response.Body), response.Body}, nil
}

// follow reads the updates of a held lock until it ends.
func (l *Lock) follow(ctx context.Context, stream *lockStream) {
	defer close(l.ended)
	for stream != nil {
		var update lockUpdate
		if stream.Decode(&update) != nil {
			stream.Close()
			stream = l.resume(ctx)
			continue
		}
		if update.Error != nil {
			l.lose(update.Error.err(0).Error())
		}
		if update.State == "released" || update.State == "lost" || update.State == "refused" {
			stream.Close()
			break
		}
	}
	if !l.isReleasing.Load() {
		l.lose(fmt.Sprintf("the agent no longer has a record of the lock '%s'", l.name))
	}
}

func (l *Lock) lose(text string) {
	l.loss.CompareAndSwap(nil, &requestError{ErrLockLost, nil, text})
	l.cancel()
}

// resume connects to a restarted agent. It returns nil if the lock is no longer held.
func (l *Lock) resume(ctx context.Context) *lockStream {
	var unknownSince time.Time
	for pause(ctx) && (unknownSince.IsZero() || time.Since(unknownSince) < adoptionTimeout) {
		stream, err := l.open(ctx, fields{"id": l.id})
		if err == nil {
			return stream
		}
		if errors.Is(err, ErrNotFound) && unknownSince.IsZero() {
			unknownSince = time.Now()
		}
	}
	return nil
}

// release releases a grant, and repeats that while the agent restarts. If ended is not nil, the
// grant is known to exist until that channel is closed.
func (l *Lock) release(id string, ended <-chan struct{}) {
	for start := time.Now(); time.Since(start) < restartTimeout; {
		ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
		err := l.client.call(ctx, "DELETE", target(url.Values{"id": {id}}, "locks", l.name), nil, new(lockUpdate))
		cancel()
		isStarting := ended != nil && errors.Is(err, ErrNotFound)
		if !isTransient(err) && !isStarting || ended != nil && errors.Is(err, context.DeadlineExceeded) {
			return
		}
		select {
		case <-ended:
			return
		case <-time.After(retryDelay):
		}
	}
}
