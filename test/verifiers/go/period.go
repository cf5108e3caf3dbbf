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

// lacksSince returns the date of the first statement of a sequence that other has beyond l.
func (l *ledger) lacksSince(other *ledger, s sequence) int64 {
	reached, since := l.book.last(s), never
	if l.lacksPruned(other, s) {
		return reached.at
	}
	if epoch := other.book.last(s).epoch; epoch < reached.epoch {
		// The log has closed that epoch, and has its final position unless it is pruned.
		if l.book.pruned[s].epoch > epoch {
			return never
		}
		reached = position{epoch: epoch, number: l.book.highest[run{s, epoch}]}
	}
	for r, copies := range other.book.copies {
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
	r, since := run{sequence{l.site, "*"}, l.head.epoch}, never
	for number, each := range other.book.copies[r] {
		if number > l.book.last(r.sequence).number && each.key != "" {
			since = least(since, each.at)
		}
	}
	return since
}

// completeUntil returns 0 if the sites have exchanged no statement, or no time is established.
func completeUntil(one, other *ledger) int64 {
	until, trade := least(one.end, other.end), false
	for _, s := range []sequence{{one.site, other.site}, {other.site, one.site}} {
		for log, ahead := range map[*ledger]*ledger{one: other, other: one} {
			if log.lacksPruned(ahead, s) && !ahead.proven {
				return 0
			}
			_, known := log.book.sequences[s]
			until, trade = least(until, log.lacksSince(ahead, s)-1), trade || known
		}
	}
	if !trade {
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
			if ms := completeUntil(a.newest[one], a.newest[other]); ms > 0 {
				date := time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z")
				fmt.Printf("%s and %s: complete up to %s\n", one, other, date)
			}
		}
	}
}

func (a *audit) missingEvidence(until int64, departed map[string]bool) map[string]bool {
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
		need(log.proven, "the snapshot of %s is not proven", site)
		if departed[site] {
			continue
		}
		hasDecisions = hasDecisions || log.listsAllDecisions
		need(log.end >= until, "the export of %s ends within the period", site)
		for _, other := range a.logs {
			since := never
			if other.site == site {
				for s := range other.book.sequences {
					if s.from != site {
						since = least(since, log.lacksSince(other, s))
					}
				}
			} else if other == a.newest[other.site] {
				since = least(log.lacksSince(other, sequence{site, other.site}), log.lacksPublicSince(other))
				if !departed[other.site] {
					since = least(since, log.lacksSince(other, sequence{other.site, site}))
				}
			}
			need(since >= until, "the export of %s lacks statements of %s", site, other.directory)
		}
	}
	need(hasDecisions, "no export proves that it lists all decisions")
	return missing
}
