// Help topics: script directives, expressions, exit codes, JSON output, files, and custom pricing.

import { directiveNamed } from '../protocol/scripts/options/option-table.ts'
import { aliasesOf } from './base/arguments.ts'
import { reasonsHelp } from './jobs/why-reasons.ts'
import { dataHelp } from './submit/data/data-help.ts'
import { jobOptionTable } from './submit/option-help.ts'
import { jobTopics } from './topics/job-topics.ts'

interface HelpPage {
  readonly summary: string
  readonly text: string
}

const directives = `Script directives

A job script starts with #! and an interpreter. Before its first command, lines that start with
#GRID set options, with the same syntax as 'gridnode submit':

  #!/bin/sh
  #GRID --name count --cores 2 --memory 512MiB --walltime 10m
  #GRID --array 0-15%4
  #GRID --in input --out "counts/*.txt"
  wc -w input/$GRIDNODE_TASK_ID.txt > counts/$GRIDNODE_TASK_ID.txt

${directiveRows()}

Quotes and backslashes work as in a shell, and # starts a comment. In a directive, a relative path
in --in, --each or --image is resolved against the script's directory; on the command line, against
the current one. Sites that run the job can read its script, so keep secret URLs out of directives.

To disable a directive, start it with ##. A misplaced or misspelled one, such as '# GRID', is
ignored with a note, or with a warning if it limits the sites, files or cost. An indented or
lowercase #GRID line gives a warning, and applies if it is valid.

Scripts for Slurm (#SBATCH), PBS and Torque (#PBS), LSF (#BSUB) and Grid Engine (#$) run
unchanged. Each is parsed by its scheduler's rules and receives that scheduler's environment
variables at every site. The first directive determines the dialect, unless --dialect is given.
Advisory options such as --nice are ignored with a note; an unsupported option is an error that
reports the line number. #GRID lines override scheduler directives, and the command line
overrides both.

A script can declare parameters, which the web console displays as a form. On the command line,
the defaults apply unless overridden, as in --cores 8 or --env MODEL=large. An uppercase name
sets an environment variable; any other name sets an option:

  #GRID-ASK cores "How many cores?" 4 1-64
  #GRID-ASK MODEL "Which model?" small small,large

'gridnode quote job.sh' shows the resulting options and the line that set each one.
`

const expressions = `Expressions over site attributes

'submit --require' and 'sites --where' take a Boolean expression, and 'submit --rank' takes an
integer expression. Expressions are written in CEL (Common Expression Language):

  cores_total >= 64 && speed_permille > 1000
  os == "linux" && arch in ["x86_64", "aarch64"]
  "gcc" in software && software["gcc"] >= "12.2"
  kernel >= "2.6.32" && licenses["matlab"] >= 2
  sandbox == "bubblewrap" && memory_enforcement == "cgroups"
  price_core_hour <= 50000     (the current price, in microcredits: millionths of a credit)

  && || ! == != < <= > >= + - * / % in ?: ( ) [ ]
  size() has() contains() startsWith() endsWith()

All numbers are integers. Strings are ordered as version numbers, so "gcc-9" < "gcc-12", but ==
compares them exactly. A site that does not publish a required attribute does not match.

os, arch, kernel and cpu_model describe the daemon's machine unless the administrator overrides
them, as do libc, distribution, cpu_features and programs. os_version and interconnect are
published only if configured. software has the newest version of up to 40 modules; the modules that
a script loads need no expression. GPU models are detected on Slurm and Kubernetes.
gpu_model == "a100", alone or as (EXPR) && gpu_model == "a100", matches any
of a site's models, ignoring case; in other expressions, gpu_model is defined only for sites with
a single model. The embedded executor
detects the isolation attributes (sandbox through connectivity_out) at startup; for other
schedulers, the administrator can configure them.

'gridnode sites --attributes' lists the attributes, and 'gridnode sites SITE' shows their values.
`

const exitCodesPage = `Exit codes

    0  success
    1  the request was rejected or failed; for 'audit', verification failed
    2  invalid usage; nothing was changed
    3  the daemon is not running or does not respond
    4  'audit verify --until' lacks evidence for the period
  124  'wait' reached its --timeout; the jobs keep running
  130  interrupted by Ctrl-C; a job being waited for keeps running

'submit --wait' exits with 0 if the job succeeds. If the job fails, it exits with the exit code of
the failed task with the lowest number, or with 1 if there is no such code. It also exits with 1
if the job is cancelled or expires. 'wait' has the same codes.
'health' uses the Nagios codes: 0 OK, 1 WARNING, 2 CRITICAL or not running, 3 UNKNOWN.
With --json, an error is one line on stderr: {"error":{"code":"...","message":"..."}}.
`

const json = `JSON output

With --json, a command prints one JSON document; 'submit --wait' and 'logs' print one per line.
'admin metrics' rejects --json because it prints only the Prometheus text format. Amounts are strings
in microcredits, timestamps are milliseconds since the Unix epoch, and sizes are in bytes.

  submit           {"job":"7ff273a03337","already":false}
  submit --wait    {"kind":"submitted","job":...}, then one job event per line
  resubmit         the same as submit
  wait             one job event per line
  rent             job, rental, sites, atMost; without --take, the table: plans, sites
  status           a list of job summaries; with one JOB, its details; with several, a list
  why              wait, scheduling, and the auction rounds, each with one row per site
  quote --dry-run  understood, options, size, settings, ignored, refused
  logs             {"task":7,"stream":"stdout","text":"..."} per line
  fetch            {"job":...,"directory":...,"files":...,"sizeBytes":...}; with --list, a
                   list of result files
  cancel           the details of the job, or a list for several jobs
  sites [peers]    a list with one object per site
  billing ledger   a summary; entries: a list of entries; export: the result of the export;
                   credit: {"sid":...}
  audit [verify]   verdict, logs, pairs, openHolds, findings, unusable, notes
  billing balance  {"site":...,"balances":[...],"total":...}; with --netting, the debt cycles
  billing invoice  the invoice and its period
  sites reputation  a list with one score per observer
  version          {"version":...,"node_js":...,"node":...}; "node" describes the daemon

An error is one line on stderr: {"error":{"code":"...","message":"..."}}. The client's own error
codes include usage, unreachable, no_script, no_input, bad_inputs, not_started, exists, cut_short
and interrupted.

Most commands print the response of the daemon's HTTP API, which portals can also call directly.
See docs/reference/api.md for its routes.
`

const files = `Files and environment variables

  --dir DIR, $GRIDNODE_DIR, ~/.gridnode     the site's data directory, in order of precedence
  /srv/gridnode                             the last default, if installed from the RPM or DEB
  $GRIDNODE_TOKEN, $GRIDNODE_TOKEN_FILE     a token, or its file; overrides $GRIDNODE_DIR
  ~/.config/gridnode/sites/SITE/            a login; the most recent follows ~/.gridnode
  $HTTPS_PROXY, $NO_PROXY                   the proxy for https:// addresses
  $GRIDNODE_USER_KEY                        your key file; default: gridnode/user.key in
                                            $XDG_CONFIG_HOME or ~/.config, created on first use
  $GRIDNODE_USER                            your user name at the site; default: your login name
  ~/.aws/, $AWS_PROFILE, $AWS_*             settings for s3:// URLs; see 'gridnode help data'
  ~/.docker/, $REGISTRY_AUTH_FILE           logins for registries; see 'gridnode help data'
  $GRIDNODE_SHARE                           entries of --share for all jobs, separated by colons
  $GRIDNODE_SHARE_BYTES                     size limit for the copied files that a script names
  $GRIDNODE_SHARE_LOGIN                     registries without a token service whose password
                                            hosts may receive, separated by commas
  $NO_COLOR                                 disables colors
  $GRIDNODE_DEBUG                           prints the stack trace of an unexpected error

Anyone who has your user key can cancel your jobs. Keep it private, and back it up.

The data directory contains the following. Some entries exist only when they are needed.

  gridnode.toml              the configuration, or a link to it
  gridnode.d/                further configuration files, unless gridnode.toml is a link
  init-defaults.toml         the defaults that init chose for keys that the configuration omits
  membership.json            the site's name and federation, for a repeated init or join
  job-defaults               default options for all jobs, written by the administrator
  templates/                 job templates for all users (NAME.sh), written by the administrator
  keys/                      Ed25519 seeds: root, statement, log, witness and network. A key file
                             that other users can read is rejected
  db/                        the database: jobs, contracts, users and the ledger
  db.commits, ledger.mark    high-water marks that detect a rollback of db/
  ledger.exported            the time of the latest export; no new statement is dated earlier
  db.opening/, db.new/       the files of db/ while it is being opened or upgraded
  db.N/, db.N.commits        with failover: the database of leader generation N, instead of db/
  leader/                    with failover: the leader token, whose name identifies the leader
  standby, forced-takeover   with failover: the standby's status; marks a leader that was silent
  snapshots/                 the four most recent ledger snapshots
  chunks/                    input and result files over 4 KiB, stored by content hash
  secrets/                   the S3 keys, tokens and registry logins of open jobs; not backed up
  spool/                     working directories of running tasks, TRANCHE/TASK/
  job-data.json              where chunks/ and spool/ are, if [staging] names other places
  embedded/, slurm/, ...     the scheduler driver's records of submitted tasks
  own-templates/             job templates that users saved in the web console
  own-choices/               users' web console preferences
  people/                    temporary files with which users prove their login
  usage/                     usage records for an accounting system, which deletes them
  history                    load and price history for 90 days; safe to delete
  gain/                      the records of 'gridnode billing gain', for 400 days; not backed up
  stay-reasons.json          why jobs have stayed here, for 30 days; safe to delete
  clock                      the last confirmed time
  last-backup                a record of the most recent backup
  damage-check               the position and findings of the database check
  start-failure              why the daemon did not start, for 'gridnode health'
  node.sock, admin.sock      the command line's sockets, for users and for administrators
  console.sock               the web console's socket
  relay/                     the socket through which sandboxed guests submit jobs
  node.lock/                 the lock that prevents a second daemon from starting
  join.pending               the state of an incomplete 'gridnode join'
  erasure-pending            marks an incomplete 'gridnode users erase'
  .unfinished/, .restoring/  temporary files while a site is being created or restored
  replaced-TIME/             the data that a restore or a rebuild replaced

The configuration, the keys and the daemon's small state files have mode 0600. The mode of
node.sock is set by api.socket_mode, and that of console.sock by console.socket_mode.
`

const bidder = `Custom pricing programs

By default, prices rise with the load, from the [tariff] prices up to load_factor_max times those
prices. To apply your own pricing policy, write a bidder program in any language:

#!/usr/bin/env python3
# Lowers the price at night, and raises it with the load.
import json, sys, time

friends = {"b.example": 0.5}  # half the price

for line in sys.stdin:
    call = json.loads(line)
    used = 1 - call["cores_free"] / call["cores_total"]
    factor = 0.8 + used  # 0.8 when idle, 1.8 when full
    if not 7 <= time.localtime().tm_hour < 20:
        factor *= 0.75
    factor *= friends.get(call["home"], 1)
    answer = {"id": call["id"], "factor": factor}
    if used > 0.5 and call["walltime_s"] > 12 * 3600:
        answer = {"id": call["id"], "refuse": "no long jobs while we are busy"}
    print(json.dumps(answer))

A shell script can use jq. The program must flush its output after each line: jq needs
--unbuffered and awk needs fflush(), while Python needs no extra step.

#!/bin/sh
exec jq -c --unbuffered '{id, factor: (if .waiting > 0 then 1.5 else 0.8 end)}'

Make the program executable and set its path in gridnode.toml. 'gridnode admin reload' starts it, and
restarts it even if only the program has changed:

  [market]
  bidder = "/etc/gridnode/bid"
  bidder_fallback = "refuse"       or "posted": the fallback if the program does not respond

The daemon starts the program once, under the daemon's account. For each call for bids that this
site is able to serve, it writes a one-line request and reads a one-line response. To test your
program, send it a request such as this one, on a single line:

  {"id":7,"kind":"call","home":"a.example","tasks":16,"cores":1,
   "memory_mib":1024,"gpus":0,"walltime_s":3600,"slots":3,"row":"default",
   "core_hour":"1000000","factor":1.25,"cores_free":3,"cores_total":4,
   "waiting":0,"owes":"107499","may_owe":"100000000","reputation":830,
   "answer_ms":500}

Cores, memory and walltime are per task. 'slots' is the number of tasks that could start
immediately, and 'waiting' is the number of tasks pending at this site. A request for a rental
also has start_ms, its start in milliseconds since 1970, to which 'slots' refers. Amounts are in
microcredits; core_hour includes the task's GPUs. 'reputation' rates the payment history of the
job's home site, from 0 to 1000; a site with no history has 500. The possible responses are:

  {"id":7,"factor":0.8}              multiply the prices of the price list row by this factor,
                                     up to the row's load_factor_max
  {"id":7,"row":"partners"}          use this row of the price list, optionally with a factor
  {"id":7,"refuse":"not this week"}  do not bid; the job's owner sees the reason in 'why'
  {"id":7}                           use the load-based factor given in the request

The program must respond within answer_ms. It is restarted if it exits or does not respond for ten
seconds. Its stderr is copied to the daemon's log. Every 30 seconds, a request with "kind":"offer"
and an empty 'home' determines the price for an arbitrary site, which other sites see in
'gridnode sites'. 'gridnode bids' shows the factor of each bid, its source, and whether it won.
`

/** Topics generated from tables or Markdown, which are loaded on demand. */
export const tablePages: Readonly<
  Record<
    string,
    {
      readonly summary: string
      readonly load: (isFull?: boolean) => Promise<string>
    }
  >
> = {
  ...jobTopics,
  config: {
    summary: 'configuration keys in gridnode.toml',
    load: async (isFull) => (await import('../node/config/reference.ts')).configHelp(isFull),
  },
  counters: {
    summary: "the daemon's counters",
    load: async () => (await import('../protocol/api/counter-table.ts')).countersHelp(),
  },
}

export const helpPages: Readonly<Record<string, HelpPage>> = {
  directives: { summary: 'options in job scripts: #GRID, #SBATCH and others', text: directives },
  expressions: { summary: 'expressions that select and rank sites', text: expressions },
  data: { summary: 'URLs, S3 profiles and registry logins', text: dataHelp },
  reasons: { summary: 'reasons why a site does not run a job', text: reasonsHelp() },
  'exit-codes': { summary: 'exit codes', text: exitCodesPage },
  json: { summary: 'the output of --json', text: json },
  files: { summary: 'the data directory and environment variables', text: files },
  bidder: { summary: 'setting prices with a custom program', text: bidder },
}

/** Lists the options of `#GRID` lines under the first word of their heading, then their aliases. */
function directiveRows(): string {
  const options = Object.entries(jobOptionTable).filter(([name]) => directiveNamed(name))
  const rows = [...Map.groupBy(options, ([, { heading = '' }]) => heading.replace(/ .*/, ''))].map(
    ([heading, group]) => ({ heading, names: group.map(([name, { shownAs }]) => shownAs ?? name) }),
  )
  const aliases = options.flatMap(([name, spec]) => aliasesOf(name, spec).map((one) => one.name))
  return [...rows, { heading: 'Aliases', names: aliases }]
    .map(({ heading, names }) => `  ${heading.padEnd(15)}--${names.join(' --')}`)
    .join('\n')
}
