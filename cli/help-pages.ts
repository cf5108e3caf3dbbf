// Pages of the help that are not about one command: script options, expressions, exit codes, JSON,
// files, a site's own program for prices.

import { reasonsHelp } from './jobs/why-reasons.ts'

export interface HelpPage {
  readonly summary: string
  readonly text: string
}

const directives = `What a script can ask for

A script starts with #! and an interpreter. Lines before its first command that start
with #GRID (in the first column) carry the options of 'gridnode submit', in the same words:

  #!/bin/sh
  #GRID --name count --cores 2 --memory 512MiB --walltime 10m
  #GRID --array 0-15%4
  #GRID --in texts --out "counts/*.txt"
  wc -w texts/$GRIDNODE_TASK_ID.txt > counts/$GRIDNODE_TASK_ID.txt

  --name --cores --memory --walltime --array --in --out --env
  --budget --allocation --policy --require --rank --place --sites
  --start-within --gpus --queue --project --priority
  --after --begin --deadline --start-by --late --at-most --sites-max --licences
  --notify --notify-to

Quotes and backslashes work as in a shell, and # starts a comment. Relative paths of --in
are meant from the script's directory (on the command line: from the current one).

Scripts of Slurm (#SBATCH), PBS and Torque (#PBS), LSF (#BSUB) and Grid Engine (#$) run as
they are: each is read with its own scheduler's rules, and finds that scheduler's variables
wherever it runs. The first directive says which it is, or --dialect. Advice such as --nice is
ignored with a note; what cannot be honoured is an error that names its line.
#GRID counts over those of a scheduler, the command line over both.

A script can ask whoever hands it in: the web console makes a form of it, elsewhere the default
counts, or --cores and --env MODEL=large. Capitals are a variable, others an option:

  #GRID-ASK cores "How many cores?" 4 1-64
  #GRID-ASK MODEL "Which model?" small small,large

  gridnode explain job.sh      what was understood, from which line
`

const expressions = `Expressions over what sites publish

For 'submit --require' and 'offers --where', and with a whole number as their value for
'submit --rank', in CEL (Common Expression Language):

  cores_total >= 64 && speed_permille > 1000
  os == "linux" && arch in ["x86_64", "aarch64"]
  "gcc" in software && software["gcc"] >= "12.2"
  kernel >= "2.6.32" && licences["matlab"] >= 2
  sandbox == "bubblewrap" && memory_kept_by == "cgroups"
  price_core_hour <= 50000     (what it asks now, in microcredits: millionths of a credit)

  && || ! == != < <= > >= + - * / % in ?: ( ) [ ]
  size() has() contains() startsWith() endsWith()

Numbers are integers. Texts are ordered as versions are: "gcc-9" < "gcc-12"; == compares them
letter by letter. A site that does not publish a name that is needed does not fit.

os, arch, kernel and cpu_model are those of the node's machine unless the site's administrator
wrote others down; os_version, interconnect and software are there only if written down. Slurm
provides the GPU models. gpu_model == "a100", alone or as (EXPR) && gpu_model == "a100", fits any
of a site's models, ignoring case; other expressions see gpu_model only where there is just one.
gridnode_version is there from 0.2.0 on. How tasks are kept (sandbox to connectivity_out)
the embedded executor finds out at its start; of other schedulers the administrator can say it.

'gridnode offers --attributes' lists the names, 'gridnode offers SITE' the values of a site.
`

const exitCodesPage = `Exit codes

    0  done
    1  refused, or failed; 'verify', 'audit': something does not hold
    2  wrong usage; nothing was done
    3  the node is not running or does not answer
  130  Ctrl-C; a job that was waited for goes on

'submit --wait' gives 0 when the job is done. If it failed: the exit code of its first failed
task (the lowest task number), or 1 when that has none. Cancelled and expired jobs give 1.
'health' has the codes of Nagios: 0 OK, 1 WARNING, 2 CRITICAL or not running, 3 UNKNOWN.
With --json an error is one line on stderr: {"error":{"code":"...","message":"..."}}.
`

const json = `JSON

With --json each command prints one document; 'submit --wait' and 'logs' print one a line.
Amounts are texts of microcredits, times milliseconds since 1970, sizes bytes. The shapes are
the types in node/http/api/:

  submit           SubmitAnswer: {"job":"7ff273a03337","already":false}
  submit --wait    {"kind":"submitted","job":...}, then a JobEvent a line
  status           a list of JobSummary; with one JOB a JobDetail, with several a list
  why              WhyAnswer: rounds of rows
  explain          understood, options, size, settings, ignored, refused
  logs             {"task":7,"stream":"stdout","text":"..."} a line
  fetch            {"job":...,"directory":...,"files":...,"sizeBytes":...}; with --list a
                   list of ResultFile
  cancel           a JobDetail, or a list
  offers, peers    a list of OfferRow, of PeerRow
  ledger           LedgerSummary; entries: a list of LedgerEntryRow; export: ExportAnswer;
                   credit: {"sid":...}
  verify, audit    verdict, logs, pairs, openHolds, findings, unusable, notes
  balance          {"site":...,"balances":[...],"total":...}; with --netting the circles
  invoice          an Invoice with its period
  reputation       a list of Reputation, one for each observer
  version          {"version":...,"node_js":...,"node":NodeInfo}

An error is one line on stderr: {"error":{"code":"...","message":"..."}}. Codes of the program
itself: usage, unreachable, no_script, no_input, bad_inputs, not_started, exists, cut_short,
interrupted, and others that name what failed.

Portals can use the daemon's HTTP API directly: docs/reference/api.md lists its routes.
`

const files = `Files and variables

  --dir DIR, $GRIDNODE_DIR, ~/.gridnode     the site's data directory, the first that is set
  $GRIDNODE_USER_KEY                        your key; without it gridnode/user.key in
                                            $XDG_CONFIG_HOME or ~/.config (made on first use)
  $GRIDNODE_USER                            your name at the site, if not your login name
  $NO_COLOR                                 no colours
  $GRIDNODE_DEBUG                           the whole of an unforeseen error

Whoever has the user key can cancel your jobs: keep it to yourself, and keep a copy.

In the data directory, for administrators:

  gridnode.toml              the config
  keys/                      root, statement, log, witness, network: Ed25519 seeds. A key that
                             others could read is not used
  db/                        everything that the node remembers, the ledger included
  db.commits, ledger.mark    how new db/ must be at the least
  db.opening/                the files of db/ while it is opened; put back if that fails
  snapshots/                 the newest four states of the ledger that it has committed to
  chunks/                    files of jobs, by content
  spool/                     directories of running tasks, TRANCHE/TASK/
  embedded/, slurm/, ...     what the driver has submitted
  history                    load and prices of 90 days; may be deleted
  node.sock, admin.sock, console.sock, node.lock/
                             the sockets of the command line and of the web console; who
                             runs here
  join.pending               a join that was begun

The config, the keys and the small files have mode 0600, node.sock that of api.socket_mode and
console.sock that of console.socket_mode.
`

const bidder = `A program of your own for prices

Prices rise with the load, from [tariff] to load_factor_max times that. If you know better,
write a program that says it, in any language:

#!/usr/bin/env python3
# What an hour costs here: less while the cluster is idle and at night, more as it fills up.
import json, sys, time

friends = {"b.example": 0.5}                                  # half the price

for line in sys.stdin:
    call = json.loads(line)
    used = 1 - call["cores_free"] / call["cores_total"]
    factor = 0.8 + used                                       # 0.8 when idle, 1.8 when full
    if not 7 <= time.localtime().tm_hour < 20:
        factor *= 0.75
    factor *= friends.get(call["home"], 1)
    answer = {"id": call["id"], "factor": factor}
    if used > 0.5 and call["walltime_s"] > 12 * 3600:
        answer = {"id": call["id"], "refuse": "no long jobs while we are busy"}
    print(json.dumps(answer))

In the shell jq does it. Whatever you use has to write each line at once: jq wants an option for
that, awk an fflush(), Python nothing.

#!/bin/sh
exec jq -c --unbuffered '{id, factor: (if .waiting > 0 then 1.5 else 0.8 end)}'

Make it executable and name it in gridnode.toml. 'gridnode reload' starts it, also when only the
program has changed:

  [market]
  bidder = "/etc/gridnode/bid"
  bidder_fails = "refuse"          or "posted": what counts when it does not answer

The node starts it once, as its own user. For each call of another site that could be taken here
it writes a line, and reads one. Give your program such a line by hand to try it:

  {"id":7,"kind":"call","home":"a.example","tasks":16,"cores":1,"memory_mib":1024,"gpus":0,
   "walltime_s":3600,"slots":3,"row":"default","core_hour":"1000000","factor":1.25,
   "cores_free":3,"cores_total":4,"waiting":0,"owes":"107499","may_owe":"100000000",
   "reputation":830,"answer_ms":500}

Cores, memory and walltime are those of one task, so many 'slots' could start at once, so many
tasks are 'waiting' here. Amounts are in microcredits; core_hour covers the task's GPUs, too.
'reputation' says how the home has paid you: 500 is a stranger, 1000 the best.

  {"id":7,"factor":0.8}              so many times the prices of the row, at most its
                                     load_factor_max
  {"id":7,"row":"partners"}          the prices of this row of your price list, with or
                                     without a factor
  {"id":7,"refuse":"not this week"}  no bid; the owner of the job reads the words in 'why'
  {"id":7}                           the load decides, as without a program: the factor of
                                     the question

It has answer_ms to answer. One that ends, or that answers nothing for ten seconds, is started
again. What it writes to stderr stands in the node's log. Every half minute a line with
"kind":"offer" and no name in 'home' asks what a stranger would pay: other sites see that in
'gridnode offers'. 'gridnode bids' shows the factor of each bid, who decided it, and whether it won.
`

/** Pages that are made from tables. The tables are loaded only for them. */
export const tablePages: Readonly<Record<string, {
  readonly summary: string
  readonly load: () => Promise<string>
}>> = {
  config: {
    summary: 'every key of gridnode.toml',
    load: async () => (await import('../node/config/reference.ts')).configHelp(),
  },
  counters: {
    summary: 'what the counters of a node count',
    load: async () => (await import('../node/http/api/counter-table.ts')).countersHelp(),
  },
}

export const helpPages: Readonly<Record<string, HelpPage>> = {
  directives: { summary: 'what a script can ask for in its comments', text: directives },
  expressions: { summary: 'how to say what a site must have', text: expressions },
  reasons: { summary: 'why a site does not run a job', text: reasonsHelp() },
  'exit-codes': { summary: 'what the exit codes mean', text: exitCodesPage },
  json: { summary: 'what --json prints', text: json },
  files: { summary: 'where things lie, and variables', text: files },
  bidder: { summary: 'a program of your own that sets the prices of a site', text: bidder },
}
