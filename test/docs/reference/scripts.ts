// docs/reference/scripts.md: what becomes of each directive, as the readers of scripts tell it, and
// what a script of each scheduler finds when it runs.

import { commandSets } from '../../../cli/compat/command-set.ts'
import { explainRows } from '../../../protocol/scripts/explain-rows.ts'
import { interpreterOf } from '../../../protocol/scripts/interpreter.ts'
import { dialectPreface } from '../../../node/host/foreign-scripts/variables.ts'
import { readDirectives } from '../../../protocol/scripts/directives.ts'
import type { Dialect, JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { streamPaths } from '../../../protocol/rules/jobs/output-paths.ts'
import { code, page, plain, table } from './markdown.ts'
import { schedulers } from './schedulers.ts'

const intro = `# Scripts and commands of schedulers

What gridnode makes of each directive, for each scheduler. \`gridnode explain SCRIPT\` shows the
same for a script of yours. The examples were read at a site whose nodes have 32 cores and 128 GiB.
\`npm run docs\` makes it from the program.

For all of them:

- Short names and abbreviations of options count as they do for the scheduler.
- What is refused as the name of something of one cluster counts when you say what is needed
  instead: in a \`#GRID\` line, which schedulers take for a comment, or on the command line.
  \`gridnode submit --require 'arch == "x86_64"' job.sh\`, or \`--require true\` if the job needs
  nothing special.
- Of a range of nodes the smallest number is taken. Tasks or slots without a number of nodes lie on
  one node.
- \`processes\` is the number that \`srun\` starts when it is told none.
- A script need not be UTF-8: its bytes reach the task as they are. A directive with a dash of a
  word processor (\`–\`) is refused.
- A job is named by its id here, by the decimal id of the batch commands, or by its name.
- \`rerun: no\` means that a task which its site loses is not started again elsewhere.
- \`variables: all of yours\` leaves out those of a session or a machine, such as \`HOME\`, \`PWD\`,
  \`SSH_…\` and \`SLURM_…\`.
- A \`directory\` is shown to the task under that name where the host can do so.
- An output file lies where \`gridnode fetch\` puts the results. A pattern that ends with \`/\` or
  names a directory gets the default's name in it. A path that would leave that directory is put in
  it under its last part.
- A script finds the variables that its scheduler would set, on whatever scheduler the host has,
  and none of the host's own. The job's id in them is the decimal one; all tasks of an array have
  the same. The directory of submission is the task's own.
- \`srun\`, \`jsrun\` and \`aprun\` are there where the host has none. They start processes on the
  script's own node: by \`mpiexec\` where the host has it, so that MPI programs find each other,
  else side by side. Binding to processors is the host's affair. \`srun\` refuses to start tasks in
  a job of several nodes; the others start what fits on the script's node.`

export function scriptsPage(): string {
  return page([intro, ...Object.keys(schedulers).map((name) => section(name as Dialect))])
}

function section(dialect: Dialect): string {
  const scheduler = schedulers[dialect]
  const { title, prefix, flavour, options, reads, patterns, launcher, examples } = scheduler
  const named = new Set(examples.flatMap((text) => text.match(/(?<![^ ])--?[\w@-]+/g) ?? []))
  const all = [...examples, ...options.filter((option) => !named.has(option))]
  const fates = all.map((text) => ({ text, ...fateOf(dialect, `${prefix} ${text}`) }))
  const of = (kind: Fate['kind']): string[][] =>
    [...Map.groupBy(fates.filter((fate) => fate.kind === kind), ({ said }) => said)]
      .map(([said, group]) => [group.map(({ text }) => code(text)).join(', '), plain(said)])
  const codes = (names: readonly string[]): string => names.map(code).join(' ')
  return page([
    `## ${title}`,
    `**Commands** of \`gridnode compat --flavour ${flavour}\`: ` +
      `${codes(Object.keys(commandSets[flavour]))}`,
    `**Directives** (\`${prefix}\`). ${reads}`,
    table(['honoured', 'as'], of('honoured')),
    table(['ignored', 'why'], of('ignored')),
    table(['refused', 'why'], of('refused')),
    `**Output files**: ${codes(outputFiles(dialect, false))}, of an array ` +
      `${codes(outputFiles(dialect, true))}. In patterns: ${patterns}.`,
    `**Variables**: ${codes(variables(dialect))}`,
    launcher !== undefined && `**Launcher**: ${launcher}`,
  ]).trimEnd()
}

interface Fate {
  readonly kind: 'honoured' | 'ignored' | 'refused'
  readonly said: string
}

function fateOf(dialect: Dialect, directive: string): Fate {
  const script = `#!/bin/sh\n${directive}\ntrue\n`
  const read = readDirectives(script, { dialect, node: { cores: 32, memoryMib: 131_072 } })
  if (!read.ok) {
    const { faults } = read.refusal
    if (faults.some(({ reason }) => reason === 'missing_value')) {
      return fateOf(dialect, `${directive} x`)
    }
    const faulty = faults.find(({ detail }) => detail.endsWith("got 'x'"))
    if (faulty) throw new Error(`schedulers.ts needs an example of ${directive}: ${faulty.detail}`)
    return { kind: 'refused', said: faults.map(({ detail }) => detail).join('; ') }
  }
  const directives = read.value
  const { options: merged, ignored } = directives
  const rows = explainRows({
    directives, options: { merged, commandLine: {}, site: {} }, fallbackName: '',
    interpreter: interpreterOf(script, directives),
  }).filter(({ from }) => from === 'line').map(({ what, value }) => `${what}: ${value}`)
  const notes = ignored.map(({ why }) => why)
  if (rows.length === 0 && notes.length > 0) return { kind: 'ignored', said: notes.join('; ') }
  const other = Object.keys(directives.switches).length > 0 ? 'for the submitting command'
    : 'what holds anyway'
  return { kind: 'honoured', said: [...rows, ...notes].join('; ') || other }
}

const job = '3f2a91c0b7d4'

/** With words for what differs from job to job. */
function outputFiles(dialect: Dialect, array: boolean): string[] {
  const facts = { dialect, job, name: 'NAME', user: '', array, out: '', error: '', join: false }
  const { out, error } = streamPaths(facts, { task: 7, site: '' })
  return [...new Set([out, error])].map((path) =>
    path!.replace(String(Number(`0x${job}`)), 'ID').replace(/7/, 'TASK'))
}

function variables(dialect: Dialect): string[] {
  const document = {
    dialect, name: '', user: '', environment: [], array: 1, cores: 2, memory_mib: 1, gpus: 1,
    walltime_seconds: 1,
  } as unknown as JobDocument
  const preface = dialectPreface({ document, job, tasks: [[1, 9]], task: 7, home: '', site: '' })
  const own = preface!.split('GN_PROGRAM_END\n').at(-1)!
  return [...own.matchAll(/^export ([A-Z_]+)=/gm)].map(([, name = '']) => name)
}
