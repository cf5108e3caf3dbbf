package main

// Loads the snapshot from which a pruned log is verified (I10).

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math/bits"
	"os"
	"path/filepath"
	"regexp"
	"sort"
	"strconv"
	"strings"

	"golang.org/x/mod/sumdb/tlog"
)

var (
	errBook       = errors.New("[I1] the book is malformed")
	errOtherLog   = errors.New("[I10] the book belongs to another log")
	publicPattern = regexp.MustCompile(`^([^>]+)>\*#([0-9]{1,12})/([0-9]{12})$`)
	tableRecords  = map[string]string{
		"head": "@bookhead", "members": "@members", "admissions": "@admissions",
		"directions": "@directions", "publics": "@publics",
	}
)

// skipPruned passes the leaves of the pruned bundles to add, and loads the first snapshot after them.
func (l *ledger) skipPruned(add func(tlog.Hash)) error {
	bundles := int64(0)
	for l.has(tilePath("0", bundles, tileWidth)) && !l.has(tilePath("entries", bundles, tileWidth)) {
		bundles++
	}
	// Without a snapshot, the replay reports the missing bundle.
	names, _ := os.ReadDir(filepath.Join(l.directory, "snapshot"))
	for _, each := range names {
		size, err := strconv.ParseInt(each.Name(), 10, 64)
		if err == nil && bundles > 0 && bundles*tileWidth <= size && size < l.size && (l.start == 0 || size < l.start) {
			l.kept, l.start = bundles*tileWidth, size
		}
	}
	if l.start == 0 {
		return nil
	}
	for index := int64(0); index < bundles; index++ {
		tiles, err := tileFiles{l}.ReadTiles([]tlog.Tile{{H: tileHeight, N: index, W: tileWidth}})
		if err != nil {
			return err
		}
		for at := 0; at < tileWidth; at++ {
			add(*(*tlog.Hash)(tiles[0][at*tlog.HashSize:]))
		}
	}
	return l.loadSnapshot()
}

func (l *ledger) loadSnapshot() error {
	data, err := l.read(fmt.Sprint("snapshot/", l.start))
	b := &bundle{first: l.start - l.start%tileWidth}
	if err == nil {
		err = l.parseBundle(b)
	}
	if err != nil {
		return err
	}
	lines := strings.Split(string(data), "\n")
	derived := &tree{full: func(tlog.Tile, []byte) {}}
	for _, line := range lines[:len(lines)-1] {
		derived.add(tlog.RecordHash([]byte(line)))
	}
	s, state := b.entries[l.start%tileWidth].statement, derived.root()
	if s == nil || s.kind != "snapshot" || s.from != l.site || s.body.get("size").number != l.start ||
		s.body.get("state").text != hex.EncodeToString(state[:]) ||
		lines[0] != "gridnode/v1/book" || lines[len(lines)-1] != "" {
		return errors.New("[I1] the snapshot file is not the book that this entry commits to")
	}
	last := ""
	for _, line := range lines[1 : len(lines)-1] {
		row, err := canonicalJSON(line)
		if err != nil || row.kind != 'l' || len(row.members) != 3 {
			return errBook
		}
		table, key, record := row.members[0].text, row.members[1].text, row.members[2]
		shape, place := records[tableRecords[table]], table+"\x00"+key
		if place <= last || shape != nil && !has(record, shape) {
			return errBook
		}
		if err := l.loadRecord(table, key, record); err != nil {
			return err
		}
		last = place
	}
	if l.book.federation == "" || l.book.members[l.site] == nil {
		return errBook
	}
	return nil
}

// checkOwnPublics applies AUDIT-6. An omitted statement could not be compared with its copies.
func (l *ledger) checkOwnPublics() error {
	known := l.book.publics[publics{l.site, l.head.epoch}]
	for n := l.book.last(sequence{l.site, "*"}).number; n > 0; n-- {
		if _, ok := known[n]; !ok {
			return errors.New("[I10] the book lacks public statements of its site")
		}
	}
	return nil
}

func (l *ledger) loadRecord(table, key string, record value) error {
	b, sid := l.book, record.get("sid").text
	switch table {
	case "head":
		if record.get("site").text != l.site {
			return errOtherLog
		}
		b.federation, b.founder = record.get("federation").text, record.get("founder").text
		return l.checkFrontier(record.get("frontier"))
	case "admissions":
		b.admitted[key] = admission{record.get("root").text, record.get("genesis").text}
	case "members":
		return b.loadMember(key, record)
	case "directions":
		from, to, _ := strings.Cut(key, ">")
		s, p := sequence{from, to}, position{record.get("e").number, record.get("n").number, record.get("at").number, sid}
		b.sequences[s], b.pruned[s] = p, p
		b.keep(run{s, p.epoch}, p.number, logged{sid: sid, at: p.at})
	case "publics":
		match := publicPattern.FindStringSubmatch(key)
		if match == nil {
			return errBook
		}
		of, n := publics{match[1], number(match[2])}, number(match[3])
		if b.publics[of] == nil {
			b.publics[of] = map[int64]public{}
		}
		b.publics[of][n] = public{sid, record.get("prev").text}
		b.keep(run{sequence{of.from, "*"}, of.epoch}, n, logged{sid: sid, at: never})
	}
	return nil
}

func (l *ledger) checkFrontier(frontier value) error {
	indexes := []int64{}
	for level := bits.Len64(uint64(l.start)); level >= 0; level-- {
		if count := l.start >> level; count&1 == 1 {
			indexes = append(indexes, tlog.StoredHashIndex(level, count-1))
		}
	}
	peaks, err := l.hashes().ReadHashes(indexes)
	if err != nil {
		return err
	}
	listed := frontier.get("peaks").members
	if frontier.get("size").number != l.start || len(listed) != len(peaks) {
		return errOtherLog
	}
	for i, peak := range peaks {
		if hex.EncodeToString(peak[:]) != listed[i].text {
			return errOtherLog
		}
	}
	return nil
}

func (b *book) loadMember(site string, record value) error {
	m, eras := newMember(), record.get("retired").members
	m.root, m.genesis, m.epoch = record.get("root").text, record.get("genesis").text, record.get("epoch").number
	if m.epoch > int64(len(eras))+1 {
		return errBook
	}
	m.current, b.members[site] = keysOf(record), m
	// The last key of an epoch has ended_by 0.
	sort.SliceStable(eras, func(i, j int) bool {
		one, other := eras[i].get("ended_by").number, eras[j].get("ended_by").number
		return one != 0 && (other == 0 || one < other)
	})
	previous := map[int64]value{}
	for _, era := range append(eras, record) {
		epoch, keys, first := era.get("epoch").number, era.get("keys"), int64(1)
		if before, ok := previous[epoch]; ok {
			first = before.get("ended_by").number
		}
		if m.addKey(site, epoch, first, previous[epoch].get("last"), keys.get("statement").text) != nil {
			return errBook
		}
		m.logKeys[epoch], m.used[keys.get("log").text] = unhex(keys.get("log").text), true
		previous[epoch] = era
	}
	return nil
}
