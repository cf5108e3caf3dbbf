// Verifies gridnode ledgers with Go's own packages for transparency logs, sumdb/note and sumdb/tlog
// of golang.org/x/mod (docs/internals/ledger.md). It shares no code with gridnode, and it does not replay the
// accounts.
//
//	verifier log [-time] DIR...    each export alone: signed head, proofs, tiles, entries, decisions
//	verifier audit [--until END] [--departed SITE]... DIR...
//	                               also compares all exports in and below these directories
//	verifier vectors FILE...       the cases of test/vectors/ledger
//
// Each fault is a line that names site, entry and rule. Exit code 0: all holds; 1: something does
// not; 2: invalid arguments; 4: the period lacks evidence.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const faultsShown = 50

func main() {
	flags := flag.NewFlagSet("verifier", flag.ExitOnError)
	timed := flags.Bool("time", false, "print entries per second")
	if len(os.Args) < 3 {
		usage()
	}
	if os.Args[1] == "audit" {
		os.Exit(runAudit(os.Args[2:]))
	}
	flags.Parse(os.Args[2:])
	code := 0
	switch os.Args[1] {
	case "log":
		for _, directory := range flags.Args() {
			code = worse(code, verifyExport(openLog(directory), *timed))
		}
	case "vectors":
		for _, path := range flags.Args() {
			code = worse(code, runVectors(path))
		}
	default:
		usage()
	}
	os.Exit(code)
}

func usage() {
	fmt.Fprintln(os.Stderr, "usage: verifier log [-time] DIR... | verifier vectors FILE...")
	fmt.Fprintln(os.Stderr, "       verifier audit [--until END] [--departed SITE]... DIR...")
	os.Exit(2)
}

func worse(a, b int) int {
	if b > a {
		return b
	}
	return a
}

func runAudit(words []string) int {
	flags := flag.NewFlagSet("verifier audit", flag.ExitOnError)
	var until *time.Time
	departed := map[string]bool{}
	flags.Func("until", "the period's last month or day in UTC, last-month, or its end as in RFC 3339", func(text string) error {
		end, err := periodEnd(text)
		until = &end
		return err
	})
	flags.Func("departed", "a site that cannot export again", func(site string) error {
		departed[site] = true
		return nil
	})
	if flags.Parse(words); flags.NArg() == 0 {
		usage()
	}
	code, logs := 0, []*ledger{}
	for _, path := range flags.Args() {
		found := exportsIn(path, 8)
		if len(found) == 0 {
			found = []string{path}
		}
		for _, directory := range found {
			log := openLog(directory)
			log.keepsCopies = true
			code, logs = worse(code, verifyExport(log, false)), append(logs, log)
		}
	}
	if code == 2 {
		return code
	}
	a := compare(logs)
	if printAll("", a.findings()) || code != 0 {
		return 1
	}
	for _, site := range sortedKeys(departed) {
		if !a.knows(site) {
			fmt.Fprintf(os.Stderr, "--departed: no export knows the site %s\n", site)
			return 2
		}
	}
	a.printExtent()
	if until != nil && printAll("missing: ", a.missingEvidence(until.UnixMilli(), departed)) {
		return 4
	}
	return 0
}

func periodEnd(text string) (time.Time, error) {
	if text == "last-month" {
		year, month, _ := time.Now().UTC().Date()
		return time.Date(year, month, 1, 0, 0, 0, 0, time.UTC), nil
	}
	if month, err := time.Parse("2006-01", text); err == nil {
		return month.AddDate(0, 1, 0), nil
	}
	if day, err := time.Parse("2006-01-02", text); err == nil {
		return day.AddDate(0, 0, 1), nil
	}
	return time.Parse(time.RFC3339, text)
}

// exportsIn also returns a directory that has only tiles, so that a lost checkpoint is reported.
func exportsIn(path string, depth int) (found []string) {
	names, err := os.ReadDir(path)
	if err != nil || depth == 0 {
		return nil
	}
	if log := openLog(path); log.has("checkpoint") || log.has("tile") {
		return []string{path}
	}
	for _, each := range names {
		found = append(found, exportsIn(filepath.Join(path, each.Name()), depth-1)...)
	}
	return found
}

// printAll reports whether there were any lines.
func printAll(prefix string, lines map[string]bool) bool {
	for _, line := range sortedKeys(lines) {
		fmt.Println(prefix + line)
	}
	return len(lines) > 0
}

func verifyExport(log *ledger, timed bool) int {
	if !log.has("checkpoint") {
		fmt.Printf("%s: there is no checkpoint, so this is no exported ledger\n", log.directory)
		return 2
	}
	start := time.Now()
	log.verify()
	seconds := time.Since(start).Seconds()
	faults := log.lines()
	for i, each := range faults {
		if i < faultsShown {
			fmt.Println(each)
		}
	}
	for _, each := range log.decisions {
		voters := strings.Join(sortedKeys(each.consents), ", ")
		if voters == "" {
			voters = "(not recorded)"
		}
		fmt.Printf("%s: decision %s, voted for by %s\n", log.site, each.id[:16], voters)
	}
	fmt.Printf("%s: %d entries, %d faults\n", log.site, log.size, len(faults))
	if timed {
		fmt.Printf("%s: %.3f s, %.0f entries/s\n", log.site, seconds, float64(log.size)/seconds)
	}
	if len(faults) > 0 {
		return 1
	}
	return 0
}
