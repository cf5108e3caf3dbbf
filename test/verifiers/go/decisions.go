package main

// Verifies the files `decisions` and `decided` of an export (I14) with the keys that the log declares.

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
)

type decision struct {
	id string // empty before the first decision
	value
	consents map[string]bool
}

func (l *ledger) checkDecisions() error {
	data, err := l.read("decisions")
	lines := strings.Split(string(data), "\n")
	if err != nil && l.has("decisions") || lines[len(lines)-1] != "" {
		return errors.New("[I14] the decisions are unreadable or truncated")
	}
	var last decision
	for i, line := range lines[:len(lines)-1] {
		if last, err = l.book.adopt(last, line); err != nil {
			return fmt.Errorf("[I14] decision %d: %w", i+1, err)
		}
		l.decisions = append(l.decisions, last)
	}
	for _, each := range l.book.heads {
		if each.origin == "gridnode/v1/decision" && each.epoch == l.head.epoch &&
			(each.size > int64(len(l.decisions)) || l.decisions[each.size-1].id != each.root) {
			return fmt.Errorf("[I14] decision %d is not the one that the log records", each.size)
		}
	}
	if l.has("decided") {
		return l.checkTotals()
	}
	if l.confirmed != nil {
		return errors.New("[I14] the export is dated, but lacks the file decided")
	}
	return nil
}

// checkTotals applies GOVERN-11.
func (l *ledger) checkTotals() error {
	totals, err := l.signedFile("decided", "I14")
	if err != nil {
		return err
	}
	count, signed, consents := totals.get("count").number, totals.get("consents").number, int64(0)
	if count > int64(len(l.decisions)) ||
		fmt.Sprintf("%x", sha256.Sum256([]byte(idsOf(l.decisions[:count])))) != totals.get("ids").text {
		return errors.New("[I14] the decisions are not those that the site signed")
	}
	for _, each := range l.decisions[:count] {
		consents += int64(len(each.consents))
	}
	// A downgrade drops all consents.
	if 0 < consents && consents < signed {
		return errors.New("[I14] consents are missing")
	}
	l.listsAllDecisions = totals.get("entries").number >= l.size && consents >= signed
	return nil
}

func idsOf(decisions []decision) string {
	var ids strings.Builder
	for _, each := range decisions {
		ids.WriteString(each.id)
	}
	return ids.String()
}

// adopt applies GOVERN-2 to the next line.
func (b *book) adopt(last decision, line string) (decision, error) {
	body, err := canonicalJSON(line)
	if err != nil || !has(body, records["@decision"]) {
		return last, errors.New("malformed")
	}
	text := "gridnode/v1/motion\n" + line[len(`{"motion":`):strings.Index(line, `,"votes":`)] + "\n"
	next := decision{fmt.Sprintf("%x", sha256.Sum256([]byte(text))), body.get("motion"), map[string]bool{}}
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
		consent := b.openVote(note.text, "consent", governors)
		if site := consent.get("site").text; consent.get("motion").text == next.id && voters[site] {
			next.consents[site] = true
		}
		vote := b.openVote(note.text, "vote", governors)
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

// openVote returns the body of an authentic vote or consent [GOVERN-3], and otherwise the zero value.
func (b *book) openVote(note, kind string, governors value) value {
	vote := recordIn(note, kind)
	voter := b.members[vote.get("site").text]
	if voter == nil {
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
