// Generates docs/reference/scripts.md: how the script parsers handle each directive, and the
// environment in which each scheduler's scripts run.

import { commandSets } from '../../../cli/compat/command-set.ts'
import { explainRows } from '../../../protocol/scripts/explain-rows.ts'
import { interpreterOf } from '../../../protocol/scripts/interpreter.ts'
import { dialectPreface } from '../../../node/host/foreign-scripts/variables.ts'
import { readDirectives } from '../../../protocol/scripts/directives.ts'
import type { Dialect, JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { streamPaths } from '../../../protocol/rules/jobs/output-paths.ts'
import { code, page, plain, table } from './markdown.ts'
import { schedulers } from './schedulers.ts'

const intro = `# Scheduler scripts and commands

This page shows how gridnode handles the directives of each scheduler. \`gridnode quote SCRIPT\`
shows the same information for your own script. The examples assume a site whose nodes have 32 cores
and 128 GiB. \`npm run docs\` generates this page from the source code.

A job that your own scheduler [runs in place](jobs/home.md) has all its native
options. Otherwise, the following applies to all schedulers:

- Short and abbreviated option names work as they do in the scheduler.
- A \`node selection\` keeps the job at its home, and a cluster-specific directive is rejected, unless
  you [state the job's requirements](jobs/scripts.md). Schedulers treat a \`#GRID\` line as a comment.
- For a range of node counts, the minimum is used. Without a node count, all tasks or slots are placed
  on one node.
- \`processes\` is the number of processes that \`srun\` starts by default.
- A script need not be UTF-8; it is passed to the task byte for byte. A directive that contains a
  typographic dash (\`–\`) is rejected.
- \`rerun: no\` means that a task lost by its host is not restarted at another site.
- \`variables: entire environment\` excludes session-specific and machine-specific variables, such as
  \`HOME\`, \`PWD\`, \`SSH_…\` and \`SLURM_…\`.
- The task sees its working directory at the path given by \`directory\`, if the host supports this.
- With \`gridnode submit\`, output files are in the directory into which \`fetch\` downloads. If a
  pattern ends with \`/\` or names a directory, the default file name is appended. A path outside the
  results directory is reduced to its last component.
- A script sees the variables that its own scheduler would set, and none from the host's scheduler.
  They contain the job's number. As in Slurm, each array task has its own \`SLURM_JOB_ID\`. The submission
  directory is the task's working directory.
- gridnode provides \`srun\`, \`jsrun\` and \`aprun\` at hosts that lack them. They start processes on the
  script's node: with \`mpiexec\` if it is installed, so that MPI ranks can communicate, and otherwise
  as independent processes. CPU binding is left to the host. In a multi-node job, \`srun\` refuses to
  start tasks, and the other launchers start as many as fit on the script's node.`

export function scriptsPage(): string {
  return page([intro, ...Object.keys(schedulers).map((name) => section(name as Dialect))])
}

function section(dialect: Dialect): string {
  const scheduler = schedulers[dialect]
  const { title, prefix, flavor, options, reads, patterns, launcher, examples } = scheduler
  const named = new Set(examples.flatMap((text) => text.match(/(?<![^ ])--?[\w@-]+/g) ?? []))
  const all = [...examples, ...options.filter((option) => !named.has(option))]
  const outcomes = all.map((text) => ({ text, ...outcomeOf(dialect, `${prefix} ${text}`) }))
  const of = (kind: Outcome['kind']): string[][] =>
    [...Map.groupBy(outcomes.filter((outcome) => outcome.kind === kind), ({ effect }) => effect)]
      .map(([effect, group]) => [group.map(({ text }) => code(text)).join(', '), plain(effect)])
  const codes = (names: readonly string[]): string => names.map(code).join(' ')
  return page([
    `## ${title}`,
    `**Commands** of \`gridnode compat --flavor ${flavor}\`: ` +
      `${codes(Object.keys(commandSets[flavor]))}`,
    `**Directives** (\`${prefix}\`). ${reads}`,
    table(['supported', 'effect'], of('supported')),
    table(['ignored', 'reason'], of('ignored')),
    table(['rejected', 'reason'], of('rejected')),
    `**Output files**: ${codes(outputFiles(dialect, false))}; for an array, ` +
      `${codes(outputFiles(dialect, true))}. Placeholders: ${patterns}.`,
    `**Variables**: ${codes(variables(dialect))}`,
    dialect === 'slurm' &&
      '`SLURM_JOB_UID` and `SLURM_JOB_GID` are set only for a job that has your home directory, as an overflow job does.',
    launcher !== undefined && `**Launcher**: ${launcher}`,
  ]).trimEnd()
}

interface Outcome {
  readonly kind: 'supported' | 'ignored' | 'rejected'
  readonly effect: string
}

function outcomeOf(dialect: Dialect, directive: string): Outcome {
  const script = `#!/bin/sh\n${directive}\ntrue\n`
  const read = readDirectives(script, { dialect, node: { cores: 32, memoryMib: 131_072 } })
  if (!read.ok) {
    const { faults } = read.refusal
    if (faults.some(({ reason }) => reason === 'missing_value')) {
      return outcomeOf(dialect, `${directive} x`)
    }
    const faulty = faults.find(({ detail }) => detail.endsWith("got 'x'"))
    if (faulty) throw new Error(`schedulers.ts needs an example of ${directive}: ${faulty.detail}`)
    return { kind: 'rejected', effect: faults.map(({ detail }) => detail).join('; ') }
  }
  const directives = read.value
  const { options: merged, ignored } = directives
  const rows = explainRows({
    directives, options: { merged, commandLine: {}, site: {} }, fallbackName: '',
    interpreter: interpreterOf(script, directives),
  }).filter(({ from }) => from === 'line').map(({ what, value }) => `${what}: ${value}`)
  const notes = ignored.map(({ why }) => why)
  if (rows.length === 0 && notes.length > 0) return { kind: 'ignored', effect: notes.join('; ') }
  const other = Object.keys(directives.switches).length > 0 ? 'applies to the submit command'
    : 'same as the default'
  return { kind: 'supported', effect: [...rows, ...notes].join('; ') || other }
}

const job = '3f2a91c0b7d4'

/** Returns the default output file names, with placeholders for the job-specific parts. */
function outputFiles(dialect: Dialect, array: boolean): string[] {
  const facts = { dialect, job, name: 'NAME', user: '', array, out: '', error: '', join: false }
  const { out, error } = streamPaths(facts, { task: 7, site: '' })
  return [...new Set([out, error])].map((path) =>
    path!.replace(String(Number(`0x${job}`)), 'ID').replace(/7/, 'TASK'))
}

function variables(dialect: Dialect): string[] {
  const document = {
    dialect, name: '', user: '', array: 1, cores: 2, memory_mib: 1, gpus: 1,
    walltime_seconds: 1, environment: [], owner_ids: { uid: 1, gid: 1 },
  } as unknown as JobDocument
  const preface = dialectPreface({ document, job, tasks: [[1, 9]], task: 7, home: '', site: '' })
  // Skip the helper programs that the preface prints.
  const own = preface!.replaceAll(/^ *printf '[^'\n]*' ("\$\w+" )?'('\\''|[^'])*'/gm, '')
  const exported = own.matchAll(/^(?:\[ -n "\$PBS_JOBCOOKIE" \] \|\| )?export ([A-Z_]+)=/gm)
  const names = new Set([...exported].map(([, name = '']) => name))
  if (names.size === 0) throw new Error(`no variables found in the preface for ${dialect}`)
  return [...names]
}
