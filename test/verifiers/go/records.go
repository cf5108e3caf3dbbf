package main

// The records other than statements: decisions, the signed files of an export, and the book.

import "strings"

const otherFields = `
@governor site:site key:hash
@former site:site e:tally n:tally
@expelled site:site kept:[site;10000]
@motion fed:hash term:tally after:hash? version:1..1099511627776 governors:[@governor;15] threshold:1..15 witnesses:[site;15] quorum:0..15 authorities:[site;15] former:[@former;10000] expelled:[@expelled;10000]
@decision motion:@motion votes:[t512;45]
@vote motion:hash site:site round:tally step:=support|commit
@consent motion:hash site:site
@decided entries:tally count:tally ids:hash consents:tally
@exported entries:tally root:hash at:ms confirmed:[t63;10000]
@retired epoch:tally keys:@keys ended_by:tally last:[@last;1000]
@members genesis:hash epoch:tally root:hash keys:@keys retired:[@retired;4096]
@admissions site:site root:hash genesis:hash? sponsor:site policy:hash?
@directions e:tally n:tally sid:hash? at:tally
@publics sid:hash prev:hash?
@frontier size:tally peaks:[hash;53]
@bookhead site:site epoch:tally federation:hash federation_name:t4096 founder:site founder_root:hash frontier:@frontier
`

// recordIn returns the unverified body of a note with one signature, or the zero value.
func recordIn(note, kind string) value {
	lines := strings.Split(note, "\n")
	if len(note) > 1<<20 || len(lines) != 5 || lines[0] != "gridnode/v1/"+kind || lines[2] != "" {
		return value{}
	}
	body, err := canonicalJSON(lines[1])
	if err != nil || !has(body, records["@"+kind]) {
		return value{}
	}
	return body
}
