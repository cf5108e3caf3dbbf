package main

// Determines up to when the exports are complete (AUDIT-4), and what a period lacks (AUDIT-8).

import (
	"fmt"
	"math"
	"time"
)

const never = int64(math.MaxInt64)

func least(first int64, others ...int64) int64 {
	for _, each := range others {
		if each < first {
			first = each
		}
	}
	return first
}

func (l *ledger) lacksPruned(other *ledger, s sequence) bool {
	pruned := other.book.pruned[s]
	return l.book.last(s).isBefore(pruned.epoch, pruned.number)
}

// commonPoint applies AUDIT-1. A log does not know the length of an epoch before that of its snapshot.
func commonPoint(one, other *book, s sequence) position {
	point := one.last(s)
	if other.last(s).isBefore(point.epoch, point.number) {
		point = other.last(s)
	}
	for _, each := range []*book{one, other} {
		for r := range each.highest {
			if r.sequence == s && r.epoch <= point.epoch && one.highest[r] != other.highest[r] &&
				r.epoch >= one.pruned[s].epoch && r.epoch >= other.pruned[s].epoch {
				point = position{epoch: r.epoch, number: least(one.highest[r], other.highest[r])}
			}
		}
	}
	return point
}

// lacksSince returns the date of the first statement that other has after the common point.
func (a *audit) lacksSince(l, other *ledger, s sequence) int64 {
	if l.lacksPruned(other, s) {
		since := never
		for _, earlier := range a.logs {
			if earlier.site == other.site && !l.lacksPruned(earlier, s) {
				since = least(since, a.lacksSince(l, earlier, s))
			}
		}
		if since == never {
			return l.book.last(s).at
		}
		return since
	}
	return other.firstDateAfter(s, commonPoint(l.book, other.book, s))
}

func (l *ledger) firstDateAfter(s sequence, reached position) int64 {
	since := never
	for r, copies := range l.book.copies {
		if r.sequence != s {
			continue
		}
		for number, each := range copies {
			if reached.isBefore(r.epoch, number) {
				since = least(since, each.at)
			}
		}
	}
	return since
}

func (l *ledger) lacksPublicSince(other *ledger) int64 {
	s := sequence{l.site, "*"}
	return other.firstDateAfter(s, l.book.last(s))
}

// mustKeep reports whether a site must still have a sequence of its earlier export. A peer's close
// settles what was lost.
func (a *audit) mustKeep(earlier *ledger, s sequence) bool {
	peer := a.newest[s.to]
	closed := peer != nil && peer.book.last(s).epoch > earlier.book.last(s).epoch
	return s.from != earlier.site || s.to != "*" && s.to != s.from && !closed
}

func arePartners(one, other *ledger) bool {
	for _, s := range []sequence{{one.site, other.site}, {other.site, one.site}} {
		if one.book.sequences[s].epoch > 0 || other.book.sequences[s].epoch > 0 {
			return true
		}
	}
	return false
}

// recoveringSince returns the date after which a restored site may still get statements back.
func (l *ledger) recoveringSince(other *ledger) int64 {
	s := sequence{l.site, other.site}
	last := l.book.last(s)
	closed := other.book.last(s).epoch >= l.head.epoch && other.book.pruned[s].epoch <= last.epoch
	if last.epoch < l.head.epoch && !closed && arePartners(l, other) {
		return last.at
	}
	return never
}

// completeUntil returns 0 if the sites have exchanged no statement, or no time is established.
func (a *audit) completeUntil(one, other *ledger) int64 {
	until := least(one.end, other.end, one.recoveringSince(other), other.recoveringSince(one))
	for _, s := range []sequence{{one.site, other.site}, {other.site, one.site}} {
		for log, ahead := range map[*ledger]*ledger{one: other, other: one} {
			if log.lacksPruned(ahead, s) && !ahead.proven {
				return 0
			}
			until = least(until, a.lacksSince(log, ahead, s)-1)
		}
	}
	if !arePartners(one, other) {
		return 0
	}
	return until
}

func (a *audit) printExtent() {
	sites := sortedKeys(a.newest)
	for _, site := range sites {
		if !a.newest[site].proven {
			fmt.Printf("incomplete: the snapshot of %s is not proven\n", site)
		}
		if !a.newest[site].listsAllDecisions {
			fmt.Printf("incomplete: decisions or votes of %s may be missing\n", site)
		}
	}
	for i, one := range sites {
		for _, other := range sites[i+1:] {
			if ms := a.completeUntil(a.newest[one], a.newest[other]); ms > 0 {
				date := time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z")
				fmt.Printf("%s and %s: complete up to %s\n", one, other, date)
			}
		}
	}
}

func (a *audit) missingEvidence(until int64, departed map[string]bool) map[string]bool {
	anyRemains := false
	for site := range a.newest {
		anyRemains = anyRemains || !departed[site]
	}
	if !anyRemains {
		departed = nil
	}
	missing, hasDecisions := map[string]bool{}, false
	need := func(holds bool, format string, args ...any) {
		if !holds {
			missing[fmt.Sprintf(format, args...)] = true
		}
	}
	for site, log := range a.newest {
		for member := range log.book.members {
			need(a.newest[member] != nil || departed[member], "there is no export of %s", member)
		}
		if departed[site] {
			continue
		}
		need(log.proven, "the snapshot of %s is not proven", site)
		hasDecisions = hasDecisions || log.listsAllDecisions
		need(log.end >= until, "the export of %s ends within the period", site)
		for _, other := range a.logs {
			since := log.lacksPublicSince(other)
			if other.site == site {
				for s := range other.book.sequences {
					if a.mustKeep(other, s) {
						since = least(since, a.lacksSince(log, other, s))
					}
				}
			} else if other == a.newest[other.site] {
				since = least(since, a.lacksSince(log, other, sequence{site, other.site}))
				if !departed[other.site] {
					since = least(since, a.lacksSince(log, other, sequence{other.site, site}))
					need(log.recoveringSince(other) >= until, "%s has not recovered its statements from %s", site, other.site)
				}
			}
			need(since >= until, "the export of %s lacks statements of %s", site, other.directory)
		}
	}
	need(hasDecisions, "no export proves that it lists all decisions")
	return missing
}
