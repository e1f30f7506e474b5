package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// For conditions on the program's own memory. It limits the precision of a step's time.
	localInterval = 5 * time.Millisecond
	// For conditions that take requests.
	remoteInterval = 500 * time.Millisecond
	// The number of concurrent writers.
	workers = 8
)

type latencies struct {
	mutex   sync.Mutex
	samples []time.Duration
}

func (l *latencies) addSince(start time.Time) {
	elapsed := time.Since(start)
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.samples = append(l.samples, elapsed)
}

func (l *latencies) count() int {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return len(l.samples)
}

// p99Seconds returns the 99th percentile by nearest rank, or nil without samples.
func (l *latencies) p99Seconds() *float64 {
	if l == nil || l.count() == 0 {
		return nil
	}
	l.mutex.Lock()
	defer l.mutex.Unlock()
	slices.Sort(l.samples)
	seconds := l.samples[(len(l.samples)*99+99)/100-1].Seconds()
	return &seconds
}

// until repeats check until it passes. At the deadline it returns the last complaint.
func until(ctx context.Context, interval time.Duration, check func() error) error {
	for {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		case <-time.After(interval):
		}
	}
}

// inParallel calls work for each number below count, on all workers, and stops at the first error.
func inParallel(ctx context.Context, count int, work func(context.Context, int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(workers)
	for number := range count {
		group.Go(func() error { return work(ctx, number) })
	}
	return group.Wait()
}
