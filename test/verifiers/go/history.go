package main

// Collects what an audit compares: the statements and heads in a log, and the end of its export.

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"sort"
)

const backdatedMs = 29 * 86_400_000

// run is one epoch of a sequence.
type run struct {
	sequence
	epoch int64
}

// logged is one log's copy of a statement.
type logged struct {
	sid string
	at  int64  // never, if the statement counts as undated [AUDIT-3]
	key string // that verified the signature; empty if only a snapshot lists the statement
}

type listedHead struct {
	epoch, size  int64
	origin, root string
}

type history struct {
	keepsCopies bool
	copies      map[run]map[int64]logged
	highest     map[run]int64
	pruned      map[sequence]position // the positions in the snapshot
	snapshots   map[int64][32]byte    // fingerprints by index
	heads       []listedHead          // from the site's own statements
	reading     int64                 // the last clock reading [AUDIT-2]
}

func newHistory() history {
	return history{
		copies: map[run]map[int64]logged{}, highest: map[run]int64{},
		pruned: map[sequence]position{}, snapshots: map[int64][32]byte{},
	}
}

func (p position) isBefore(epoch, number int64) bool {
	return p.epoch < epoch || p.epoch == epoch && p.number < number
}

func (h *history) keep(r run, number int64, each logged) {
	if !h.keepsCopies || number == 0 {
		return
	}
	if h.copies[r] == nil {
		h.copies[r] = map[int64]logged{}
	}
	h.copies[r][number] = each
	if number > h.highest[r] {
		h.highest[r] = number
	}
}

func (b *book) observe(s *statement, previousAt int64) {
	author := b.members[s.from]
	key := author.root
	offline := s.kind == "genesis" || s.kind == "key"
	if !offline {
		key = author.keyAt(s.to, s.epoch, s.number).hex
	}
	date := s.at
	if offline {
		date = never
	}
	b.keep(run{sequence{s.from, s.to}, s.epoch}, s.number, logged{s.sid, date, key})
	if s.from != b.self {
		return
	}
	for _, each := range s.body.get("heads").members {
		b.heads = append(b.heads,
			listedHead{s.epoch, each.get("size").number, each.get("origin").text, each.get("root").text})
	}
	backdated := s.kind == "contract" && s.at == b.last(sequence{s.to, s.from}).at-backdatedMs
	if s.epoch == author.epoch && s.at > previousAt && !backdated && !offline {
		b.reading = s.at
	}
}

// fingerprint covers the parts of a snapshot that could incriminate another site.
func (b *book) fingerprint() [32]byte {
	keys := []string{}
	for site, each := range b.members {
		for epoch, chain := range each.keys {
			for _, key := range chain {
				keys = append(keys, fmt.Sprintln(site, each.root, epoch, key.number, key.last, key.hex))
			}
		}
	}
	sort.Strings(keys)
	// fmt prints a map in the order of its keys.
	return sha256.Sum256([]byte(fmt.Sprintln(keys, b.sequences)))
}

func (l *ledger) signedFile(kind, rule string) (value, error) {
	data, unread := l.read(kind)
	_, key := l.book.logKey()
	known, err := verifiersFor(l.head.origin, key)
	if body := recordIn(string(data), kind); unread == nil && err == nil && body.kind != 0 {
		if _, err := openNote(data, known); err == nil {
			return body, nil
		}
	}
	return value{}, fmt.Errorf("[%s] the file %s is malformed or not signed by the log key", rule, kind)
}

// checkTime applies AUDIT-2.
func (l *ledger) checkTime() error {
	l.end = l.book.reading
	if !l.has("exported") {
		return nil
	}
	time, err := l.signedFile("exported", "I1")
	switch entries := time.get("entries").number; {
	case err != nil:
		return err
	case entries == 0:
		return errors.New("[I1] the file exported names an empty log")
	case entries > l.size:
		return fmt.Errorf("[I1] the site exported %d entries", entries)
	case entries < l.size:
		return nil
	case time.get("root").text != l.rootAt(l.size):
		return errors.New("[I9] the site exported another tree of this size")
	}
	l.end, l.confirmed = time.get("at").number, sitesIn(time.get("confirmed"))
	return nil
}
