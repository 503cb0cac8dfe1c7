package holdfast

import (
	"errors"
	"fmt"
)

// The kinds of errors, for errors.Is. Nothing was changed, unless the kind is ErrOutcomeUnknown
// or ErrNotReady.
var (
	// ErrUnreachable means that the agent on this host is not running, or does not respond.
	ErrUnreachable = errors.New("agent unreachable")
	// ErrUnavailable means that the cluster has no quorum, or a quota is exhausted.
	ErrUnavailable = errors.New("unavailable")
	// ErrOutcomeUnknown means that the change may or may not take effect.
	ErrOutcomeUnknown = errors.New("outcome unknown")
	// ErrPermissionDenied means that the user has no grant. The message shows the grant to add.
	ErrPermissionDenied = errors.New("permission denied")
	// ErrNotFound means that the key, queue or task does not exist.
	ErrNotFound = errors.New("not found")
	// ErrConflict means that a condition does not hold, or the request conflicts with the state.
	ErrConflict = errors.New("conflict")
	// ErrInvalidRequest means that a name or value is invalid.
	ErrInvalidRequest = errors.New("invalid request")
	// ErrBusy means that another process held the lock until the deadline.
	ErrBusy = errors.New("lock busy")
	// ErrNotReady means that the job of Run or Connect has ended, or was not ready in time. It may
	// still start.
	ErrNotReady = errors.New("job not ready")
	// ErrLockLost means that the lock was lost, so the work under it may be incomplete.
	ErrLockLost = errors.New("lock lost")
)

// A requestError matches its kind and, if it has one, its cause.
type requestError struct {
	kind, cause error
	text        string
}

func (e *requestError) Error() string        { return e.text }
func (e *requestError) Is(target error) bool { return target == e.kind }
func (e *requestError) Unwrap() error        { return e.cause }

// isTransient returns whether the same request can succeed later, for example after a restart.
func isTransient(err error) bool {
	return errors.Is(err, ErrUnreachable) || errors.Is(err, ErrUnavailable) || errors.Is(err, ErrOutcomeUnknown)
}

// An errorDocument is an error as the API describes it.
type errorDocument struct {
	Error, Cause, Hint string
	Exit               int
}

// err converts the document. The status is 0 for an error in a stream, which has only Exit.
func (d errorDocument) err(status int) error {
	const badData, temporary, notPermitted = 65, 75, 77
	kind := ErrInvalidRequest
	switch {
	case (status == 409 || status == 0) && d.Exit == temporary:
		kind = ErrBusy
	case status == 409 || status == 0 && d.Exit == badData:
		kind = ErrConflict
	case status == 403 || d.Exit == notPermitted:
		kind = ErrPermissionDenied
	case status == 404:
		kind = ErrNotFound
	case status == 424:
		kind = ErrNotReady
	case status == 503 || status == 0:
		kind = ErrUnavailable
	case status >= 500:
		kind = ErrOutcomeUnknown
	}
	return &requestError{kind, nil, fmt.Sprintf("%s: %s (hint: %s)", d.Error, d.Cause, d.Hint)}
}
