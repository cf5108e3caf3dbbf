package main

// Verifies the file `decisions` of an export (I14) with the keys that the log declares.

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

const decisionFields = `
@governor site:site key:hash
@former site:site e:tally n:tally
@expelled site:site kept:[site;10000]
@motion fed:hash term:tally after:hash? version:1..1099511627776 governors:[@governor;15] threshold:1..15 witnesses:[site;15] quorum:0..15 authorities:[site;15] former:[@former;10000] expelled:[@expelled;10000]
@decision motion:@motion votes:[t512;45]
@vote motion:hash site:site round:tally step:=support|commit
`

func init() {
	for _, line := range strings.Split(strings.TrimSpace(decisionFields), "\n") {
		words := strings.Split(line, " ")
		records[words[0]] = readFields(words[1:])
	}
}

type decision struct {
	id string // empty before the first decision
	value
}

func (l *ledger) checkDecisions() {
	data, err := os.ReadFile(filepath.Join(l.directory, "decisions"))
	if errors.Is(err, os.ErrNotExist) {
		return
	}
	lines := strings.Split(string(data), "\n")
	if err != nil || lines[len(lines)-1] != "" {
		l.fault(-1, errors.New("[I14] the decisions are unreadable or truncated"))
		return
	}
	var last decision
	for i, line := range lines[:len(lines)-1] {
		if last, err = l.book.adopt(last, line); err != nil {
			l.fault(-1, fmt.Errorf("[I14] decision %d: %w", i+1, err))
			return
		}
	}
}

// adopt applies GOVERN-2 to the next line.
func (b *book) adopt(last decision, line string) (decision, error) {
	body, err := canonicalJSON(line)
	if err != nil || !has(body, records["@decision"]) {
		return last, errors.New("malformed")
	}
	text := "gridnode/v1/motion\n" + line[len(`{"motion":`):strings.Index(line, `,"votes":`)] + "\n"
	next := decision{fmt.Sprintf("%x", sha256.Sum256([]byte(text))), body.get("motion")}
	if len(text) > 256*1024 || next.get("fed").text != b.federation || !isValidMotion(next.value) {
		return last, errors.New("invalid motion")
	}
	term, after, lastTerm := next.get("term").number, next.get("after").text, last.get("term").number
	isRecovery := term > 0 && after == ""
	governors := next.get("governors")
	voters, needed, follows := map[string]bool{b.founder: true}, 1, last.id == ""
	if isRecovery {
		voters, needed = sitesIn(governors), len(governors.members)
		follows = term > lastTerm || term == lastTerm && last.get("after").text == "" && next.id < last.id
	} else if after != "" {
		governors = last.get("governors")
		voters, needed = sitesIn(governors), int(last.get("threshold").number)
		follows = after == last.id && term == lastTerm &&
			next.get("version").number == last.get("version").number+1
	}
	if !follows {
		return last, errors.New("it does not follow the preceding decision")
	}
	rounds, hasQuorum, hasConsent := map[int64]map[string]bool{}, false, !isRecovery
	for _, note := range body.get("votes").members {
		vote := b.openVote(note.text, governors)
		if vote.get("motion").text != next.id || vote.get("step").text != "commit" {
			continue
		}
		site, round := vote.get("site").text, vote.get("round").number
		hasConsent = hasConsent || site == b.self
		if voters[site] {
			if rounds[round] == nil {
				rounds[round] = map[string]bool{}
			}
			rounds[round][site] = true
			hasQuorum = hasQuorum || len(rounds[round]) >= needed
		}
	}
	if !hasQuorum || !hasConsent {
		return last, errors.New("it lacks the required votes")
	}
	return next, nil
}

// sitesIn accepts a list of names, or of records with a site.
func sitesIn(list value) map[string]bool {
	sites := map[string]bool{}
	for _, each := range list.members {
		if each.kind == 'o' {
			each = each.get("site")
		}
		sites[each.text] = true
	}
	return sites
}

// isValidMotion applies GOVERN-1.
func isValidMotion(motion value) bool {
	expelled := sitesIn(motion.get("expelled"))
	for _, role := range []string{"governors", "witnesses", "authorities"} {
		sites := sitesIn(motion.get(role))
		for site := range sites {
			if expelled[site] || len(sites) != len(motion.get(role).members) {
				return false
			}
		}
	}
	governors, threshold := len(motion.get("governors").members), int(motion.get("threshold").number)
	witnesses, quorum := len(motion.get("witnesses").members), int(motion.get("quorum").number)
	return threshold <= governors && 2*threshold > governors &&
		quorum <= witnesses && (witnesses == 0 || 3*quorum > 2*witnesses)
}

// openVote returns the body of an authentic vote [GOVERN-3], and otherwise the zero value.
func (b *book) openVote(note string, governors value) value {
	lines := strings.Split(note, "\n")
	if len(lines) != 5 || lines[0] != "gridnode/v1/vote" || lines[2] != "" {
		return value{}
	}
	vote, err := canonicalJSON(lines[1])
	voter := b.members[vote.get("site").text]
	if err != nil || !has(vote, records["@vote"]) || voter == nil {
		return value{}
	}
	oldest := ""
	for _, each := range governors.members {
		if each.get("site").text == vote.get("site").text {
			oldest = each.get("key").text
		}
	}
	for epoch := voter.epoch; epoch > 0; epoch-- {
		for i := len(voter.keys[epoch]) - 1; i >= 0; i-- {
			key := voter.keys[epoch][i]
			if opened, err := openNote([]byte(note), key.known); err == nil && len(opened.Sigs) == 1 {
				return vote
			}
			if key.hex == oldest {
				return value{}
			}
		}
	}
	return value{}
}
