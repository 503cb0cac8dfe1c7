package holdfast

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"time"
)

// A TaskRequest describes a task that runs its queue's command.
type TaskRequest struct {
	// Arguments are appended to the queue's command.
	Arguments []string
	// Key identifies the task, so that it is added only once. The default is a random key.
	Key string
	// Delay is the time before the task may run.
	Delay time.Duration
}

// A Task is a task in a queue.
type Task struct {
	ID string
	// State is "pending", "running", "done", "failed", "held" or "deleted".
	State    string
	Attempts int
	// ExitStatus is that of the last attempt that has ended, or 128 plus its signal. It is -1 if
	// the task has neither.
	ExitStatus int
}

// A taskDocument decodes a task as the API describes it.
type taskDocument struct{ task *Task }

func (d taskDocument) UnmarshalJSON(data []byte) error {
	var document struct {
		Task
		Runs []struct {
			Token        uint64
			Code, Signal *int
		}
	}
	if err := json.Unmarshal(data, &document); err != nil {
		return err
	}
	*d.task = document.Task
	d.task.ExitStatus = -1
	var last uint64
	for _, run := range document.Runs {
		if run.Token < last {
			continue
		}
		if last, d.task.ExitStatus = run.Token, -1; run.Signal != nil {
			d.task.ExitStatus = 128 + *run.Signal
		} else if run.Code != nil {
			d.task.ExitStatus = *run.Code
		}
	}
	return nil
}

// Enqueue adds a task, or returns the one that already has its key. It fails with ErrConflict if
// that task has failed.
//
// ErrOutcomeUnknown names the key, which is random by default. Repeating the call with that key is
// safe only within the queue's retention.
func (c *Client) Enqueue(ctx context.Context, queue string, request TaskRequest) (task Task, err error) {
	if request.Key == "" {
		request.Key = randomID()
	}
	body := fields{
		"arguments": append([]string{}, request.Arguments...), "key": request.Key, "delay": request.Delay.Seconds(),
	}
	err = c.call(ctx, "POST", target(nil, "queues", queue, "tasks"), body, &taskDocument{&task})
	if errors.Is(err, ErrOutcomeUnknown) {
		err = fmt.Errorf("the task '%s' may exist: %w", request.Key, err)
	}
	return task, err
}

// Wait returns a task when it is no longer pending or running. If ctx ends first, it returns the
// last known state and the context's error. It fails with ErrNotFound if the task was deleted, or
// is older than the queue's retention.
func (c *Client) Wait(ctx context.Context, queue, id string) (task Task, err error) {
	err = c.call(ctx, "GET", target(nil, "queues", queue, "tasks", id), nil, &taskDocument{&task})
	// The agent holds this request for less than the response timeout.
	longPoll := target(url.Values{"wait": {"10"}}, "queues", queue, "tasks", id)
	for isRetry := false; (err == nil || isTransient(err)) && (task.State == "pending" || task.State == "running"); isRetry = true {
		if isRetry && !pause(ctx) {
			return task, ctx.Err()
		}
		err = c.call(ctx, "GET", longPoll, nil, &taskDocument{&task})
	}
	return task, err
}
