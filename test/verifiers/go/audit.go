package main

// Compares exports from different times (AUDIT-1 to 6, GOVERN-12, I9).

import (
	"fmt"
	"sort"
	"strings"
)

const clockStepMs = 15 * 60_000

type audit struct {
	logs   []*ledger
	newest map[string]*ledger
	named  map[string]bool
	lines  map[string][]string // each finding, with its sites if it is a conflict
}

func compare(logs []*ledger) *audit {
	a := &audit{newest: map[string]*ledger{}, named: map[string]bool{}, lines: map[string][]string{}}
	federations := map[string]bool{}
	for _, log := range logs {
		a.named[log.site] = a.named[log.site] || len(log.faults) > 0
		if !log.replayed {
			continue
		}
		a.logs, federations[log.book.federation] = append(a.logs, log), true
		if known := a.newest[log.site]; known == nil || log.rank() > known.rank() {
			a.newest[log.site] = log
		}
	}
	if len(federations) > 1 {
		a.conflict("[I9] the logs belong to different federations", sortedKeys(a.newest)...)
		return a
	}
	a.prove()
	for i, one := range a.logs {
		for _, other := range a.logs[i+1:] {
			if one.site == other.site && one.rootKey(one.site) != other.rootKey(one.site) {
				a.conflict(fmt.Sprintf("[I9] %s and %s have different root keys", one.directory, other.directory), one.site)
				continue
			}
			withNewest := one == a.newest[one.site] || other == a.newest[other.site]
			a.compareCopies(one, other, withNewest)
			if withNewest {
				a.findHidden(one, other)
				a.findHidden(other, one)
			}
		}
		if newest := a.newest[one.site]; one == newest {
			a.checkListedHeads(one)
		} else {
			a.checkHistory(one, newest)
		}
	}
	return a
}

func (l *ledger) rank() string {
	dated := int64(0)
	if l.confirmed != nil {
		dated = l.end + 1
	}
	return fmt.Sprintf("%20d%20d%20d%20d%20d", l.head.epoch, l.size, len(l.decisions), dated, l.size-l.start)
}

func (l *ledger) rootKey(site string) string {
	if known := l.book.members[site]; known != nil {
		return known.root
	}
	return ""
}

func (a *audit) knows(site string) bool {
	for _, log := range a.logs {
		if log.rootKey(site) != "" {
			return true
		}
	}
	return false
}

func sortedKeys[T any](items map[string]T) (keys []string) {
	for key := range items {
		keys = append(keys, key)
	}
	sort.Strings(keys)
	return keys
}

func (a *audit) violation(detail, site string) {
	a.named[site], a.lines[site+" log "+detail] = true, nil
}

func (a *audit) conflict(detail string, sites ...string) {
	distinct := map[string]bool{}
	for _, site := range sites {
		distinct[site] = true
	}
	a.lines[strings.Join(sortedKeys(distinct), ",")+" conflict "+detail] = sites
}

func (a *audit) findings() map[string]bool {
	found := map[string]bool{}
	for line, sites := range a.lines {
		found[line] = true
		for _, site := range sites {
			if a.named[site] {
				delete(found, line)
			}
		}
	}
	return found
}

// prove applies AUDIT-6. A proof starts before the log that it proves, so one pass suffices.
func (a *audit) prove() {
	sort.SliceStable(a.logs, func(i, j int) bool { return a.logs[i].start < a.logs[j].start })
	for _, log := range a.logs {
		start := log.start
		log.proven = start == 0
		for _, proof := range a.logs {
			if proof.site == log.site && proof.proven && len(proof.faults) == 0 &&
				proof.start < start && start < proof.size && proof.rootAt(start+1) == log.rootAt(start+1) {
				if log.proven = proof.book.snapshots[start] == log.book.snapshots[start]; !log.proven {
					a.violation(fmt.Sprintf("[I10] the snapshot at entry %d is false", start), log.site)
				}
			}
		}
	}
}

// counts reports whether the log's copy of a statement counts against its author [AUDIT-5].
func (a *audit) counts(log *ledger, r run, number int64) bool {
	key, own := log.book.copies[r][number].key, a.newest[r.from]
	switch {
	case log.site == r.from:
		return true
	case key == "":
		return false
	case key == log.rootKey(r.from):
		return true
	case own != nil && own.book.members[r.from].used[key]:
		return key == own.book.members[r.from].keyAt(r.to, r.epoch, number).hex
	}
	return log.proven
}

func (a *audit) blame(author string, one, other *ledger, counts bool, detail string) {
	root, own := one.rootKey(author), a.newest[author]
	if counts && other.rootKey(author) == root && (own == nil || own.rootKey(author) == root) {
		a.violation(detail, author)
	} else {
		a.conflict(detail, author, one.site, other.site)
	}
}

// compareCopies applies AUDIT-1.
func (a *audit) compareCopies(one, other *ledger, withNewest bool) {
	for r, copies := range one.book.copies {
		check := func(number int64) {
			ours, theirs := copies[number].sid, other.book.copies[r][number].sid
			if ours != "" && theirs != "" && ours != theirs {
				a.blame(r.from, one, other, a.counts(one, r, number) && a.counts(other, r, number),
					fmt.Sprintf("[I2] statement %d/%d from %s to %s has two versions", r.epoch, number, r.from, r.to))
			}
		}
		if r.to == "*" {
			for number := range copies {
				check(number)
			}
		} else if withNewest {
			check(least(one.book.highest[r], other.book.highest[r]))
		}
	}
}

// findHidden applies AUDIT-3.
func (a *audit) findHidden(own, other *ledger) {
	witness, end := other.site, own.end
	if own.confirmed == nil {
		end -= clockStepMs
	}
	if witness == own.site {
		witness = "*"
	}
	for r, copies := range other.book.copies {
		if r.from != own.site || r.epoch != own.head.epoch ||
			own.confirmed != nil && !(own.confirmed[r.to] && own.confirmed[witness]) {
			continue
		}
		first, reached := never, own.book.last(r.sequence)
		for number, each := range copies {
			if reached.isBefore(r.epoch, number) && each.at != never {
				first = least(first, number)
			}
		}
		if first != never && copies[first].at < end {
			a.blame(r.from, own, other, a.counts(other, r, first),
				fmt.Sprintf("[I3] %s lacks statement %d/%d from %s to %s", own.directory, r.epoch, first, r.from, r.to))
		}
	}
}

func (a *audit) checkHistory(log, newest *ledger) {
	var longest *ledger
	for _, each := range a.logs {
		if each.head.origin == log.head.origin && (longest == nil || each.rank() > longest.rank()) {
			longest = each
		}
	}
	if longest.rootAt(log.size) != log.rootAt(log.size) {
		a.blame(log.site, log, longest, true, fmt.Sprintf("[I9] %s does not continue %s", longest.directory, log.directory))
	}
	if log.head.epoch != newest.head.epoch {
		return
	}
	if log.size < newest.size && !strings.HasPrefix(idsOf(newest.decisions), idsOf(log.decisions)) {
		a.blame(log.site, log, newest, true, fmt.Sprintf("[I14] %s lacks decisions of %s", newest.directory, log.directory))
	}
}

func (a *audit) checkListedHeads(log *ledger) {
	for _, each := range log.book.heads {
		site, _, _ := strings.Cut(each.origin, "/")
		listed := a.newest[site]
		if listed != nil && listed.head.origin == each.origin && each.size <= listed.size &&
			listed.rootAt(each.size) != each.root {
			a.conflict(fmt.Sprintf("[I9] %s lists another head of %s at size %d", log.site, site, each.size), log.site, site)
		}
	}
}
