package holdfast

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

const (
	// restartTimeout is how long a waiter repeats its request while the agent restarts.
	restartTimeout = time.Minute
	// releaseTimeout is how long a caller waits for the commit of a release, which then continues
	// in the background.
	releaseTimeout = 3 * time.Second
	// catchUpTime is how long it may take to read the updates that arrived while this process was
	// paused.
	catchUpTime      = 50 * time.Millisecond
	maxEarlierNonces = 64
)

// A Lock is a cluster-wide lock that this process holds. It survives a restart of the agent.
//
// Its context is canceled shortly before the lock ends: if the host loses the quorum or shuts down,
// if the agent stops responding, or if an operator breaks the lock. Unless Unlock is called by then,
// this process is killed, with the processes that it has started under the lock. See NotifyOnLost.
type Lock struct {
	client   *Client
	name, id string
	token    uint64
	ctx      context.Context
	cancel   context.CancelFunc
	// disconnect closes the connection, which releases the lock.
	disconnect context.CancelFunc
	// deadline is when the work must stop unless the agent reports a renewal, in seconds of uptime.
	deadline atomic.Pointer[float64]
	// decision sets loss, unless the work has ended first.
	decision sync.Once
	loss     error
	unlock   sync.Once
}

// A LockOption changes a request for a lock.
type LockOption func(fields)

// WithPermits makes the lock a semaphore. All its holders must name the same number.
func WithPermits(permits int) LockOption {
	return func(body fields) { body["permits"] = permits }
}

// NotifyOnLost means that no process is ever killed for the lock. Only its context and its token
// then protect the work.
func NotifyOnLost() LockOption {
	return func(body fields) { body["on_lost"] = "notify" }
}

type lockUpdate struct {
	State, ID  string
	Token      uint64
	ValidUntil *float64 `json:"valid_until"`
	Error      *errorDocument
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
func (c *Client) Lock(ctx context.Context, name string, options ...LockOption) (*Lock, error) {
	return c.acquire(ctx, name, fields{}, options)
}

// TryLock is like Lock, but fails with ErrBusy instead of waiting for another holder.
func (c *Client) TryLock(ctx context.Context, name string, options ...LockOption) (*Lock, error) {
	return c.acquire(ctx, name, fields{"timeout": 0}, options)
}

// Token returns the fencing token, which increases with every grant.
func (l *Lock) Token() uint64 { return l.token }

// Context returns a context that is canceled when the lock is lost or released.
func (l *Lock) Context() context.Context { return l.ctx }

// Unlock releases the lock. It fails with ErrLockLost if the lock was lost before the call, and with
// no other error. It can be called again.
func (l *Lock) Unlock() error { return l.unlockAfter(func() {}) }

// unlockAfter ends the work, calls cleanUp if the lock was not lost, and releases the lock.
func (l *Lock) unlockAfter(cleanUp func()) error {
	l.unlock.Do(func() {
		l.checkDeadline()
		l.decide(nil)
		query := url.Values{"id": {l.id}, "lost": {"1"}}
		if l.loss == nil {
			query.Del("lost")
			cleanUp()
		}
		wasHeld := make(chan bool, 1)
		go func() { wasHeld <- l.release(query) }()
		limit := time.NewTimer(releaseTimeout)
		defer limit.Stop()
		select {
		case isConfirmed := <-wasHeld:
			if !isConfirmed && l.loss == nil {
				l.loss = l.lossError("it had already ended")
			}
		case <-limit.C:
		}
		l.disconnect()
	})
	return l.loss
}

func (c *Client) acquire(ctx context.Context, name string, body fields, options []LockOption) (*Lock, error) {
	l := &Lock{client: c, name: name}
	body["pid"], body["renewals"] = os.Getpid(), true
	for _, apply := range options {
		apply(body)
	}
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
		delete(body, "nonce")
		delete(body, "earlier")
		body["id"] = l.id
		go l.follow(connection, stream, body)
		go l.watchDeadline()
		return l, nil
	}
	disconnect()
	// An agent may have granted one of these requests just before it exited.
	for _, nonce := range unanswered {
		go l.release(url.Values{"id": {nonce}})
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
				l.renew(update)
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
func (l *Lock) follow(ctx context.Context, stream *lockStream, resumption fields) {
	for stream != nil {
		var update lockUpdate
		if stream.Decode(&update) != nil {
			stream.Close()
			stream = l.resume(ctx, resumption)
			continue
		}
		l.renew(update)
		if update.Error != nil {
			l.decide(&requestError{ErrLockLost, nil, update.Error.err(0).Error()})
		}
		if update.State == "released" || update.State == "lost" || update.State == "refused" {
			stream.Close()
			break
		}
	}
	l.decide(l.lossError("the agent no longer has a record of it"))
}

func (l *Lock) renew(update lockUpdate) {
	if update.ValidUntil != nil {
		l.deadline.Store(update.ValidUntil)
	}
}

func (l *Lock) isOverdue() bool {
	const clockBoottime = 7
	var now syscall.Timespec
	syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&now)), 0)
	deadline := l.deadline.Load()
	return deadline != nil && float64(now.Nano())/1e9 >= *deadline
}

func (l *Lock) checkDeadline() {
	if l.isOverdue() {
		if time.Sleep(catchUpTime); l.isOverdue() {
			l.decide(l.lossError("the agent has stopped responding"))
		}
	}
}

func (l *Lock) watchDeadline() {
	for pause(l.ctx) {
		l.checkDeadline()
	}
}

// decide records the loss of the lock, or with nil the end of the work, whichever comes first.
func (l *Lock) decide(loss error) {
	l.decision.Do(func() {
		l.loss = loss
		l.cancel()
	})
}

func (l *Lock) lossError(reason string) error {
	return &requestError{ErrLockLost, nil, fmt.Sprintf("the lock '%s' was lost: %s", l.name, reason)}
}

// resume connects to a restarted agent. It returns nil if the lock is no longer held.
func (l *Lock) resume(ctx context.Context, body fields) *lockStream {
	for pause(ctx) {
		if stream, err := l.open(ctx, body); err == nil || errors.Is(err, ErrNotFound) {
			return stream
		}
	}
	return nil
}

// release repeats a release until an agent has answered it, because a lock can outlast any outage.
// It returns false if the lock had already ended at the first attempt.
func (l *Lock) release(query url.Values) bool {
	for delay := retryDelay; ; time.Sleep(delay) {
		err := l.client.call(context.Background(), "DELETE", target(query, "locks", l.name), nil, new(lockUpdate))
		if !isTransient(err) {
			return delay > retryDelay || !errors.Is(err, ErrNotFound)
		}
		if delay < 30*time.Second {
			delay += delay / 5
		}
	}
}
