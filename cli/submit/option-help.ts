// The command-line syntax and help of the job options. The option table states everything else.

import {
  entriesOf,
  optionSpellings,
  optionTable,
  type OptionName,
} from '../../protocol/scripts/options/option-table.ts'
import type { OptionSpec, OptionTable } from '../base/arguments.ts'

export type OptionHelp = Pick<OptionSpec, 'short' | 'value' | 'help' | 'heading'>

/** `template` and `dialect` select the script and its parser, and set nothing in the job. */
const optionHelp: Readonly<Record<OptionName | 'template' | 'dialect', OptionHelp>> = {
  ...under('Job', {
    name: {
      short: 'J',
      value: 'NAME',
      help: 'job name (default: the script name)',
    },
    array: {
      short: 'a',
      value: 'TASKS',
      help: 'task numbers: 0-15, 1-9:2, 1,5,7; %4: four at a time',
    },
    each: {
      value: 'PATTERN',
      help: 'one task per matching file, named in $GRIDNODE_INPUT',
    },
    template: { value: 'NAME', help: "use one of the site's job templates as the script" },
    dialect: { value: 'NAME', help: 'parse directives as slurm, pbs, torque, lsf or grid_engine' },
  }),
  ...under('Resources', {
    cores: { short: 'c', value: 'N', help: 'cores per task (default: 1)' },
    memory: { short: 'm', value: 'SIZE', help: 'memory per task (default: 1GiB)' },
    walltime: { short: 't', value: 'TIME', help: 'time limit per task: 90s, 2h (default: 1h)' },
    gpus: { value: 'N', help: 'GPUs per task' },
    nodes: { short: 'N', value: 'N', help: 'nodes per task, each with these resources' },
    'ntasks-per-node': { value: 'N', help: 'MPI processes per node (default: one per core)' },
    licences: { value: 'LIST', help: 'licenses per task: matlab:2,ansys' },
  }),
  ...under('Files and environment', {
    in: {
      short: 'i',
      value: 'PATH[=NAME]',
      help: 'input file, directory or URL (repeatable)',
    },
    share: {
      value: 'PATH[,readonly]',
      help:
        'a directory that the job sees at its own path (repeatable): the files that the job names ' +
        'are sent, and results return to it; with ,readonly, it is sent whole, once per site',
    },
    'no-share': { help: 'do not send the software and files that the script uses' },
    image: {
      value: 'IMAGE',
      help: 'container image: docker://python:3.13, a .sif file',
    },
    out: {
      short: 'o',
      value: 'PATTERN',
      help: 'files to return (default: all new and changed files)',
    },
    'out-to': {
      value: 'URL/',
      help: 'upload the --out files from the host to S3 or WebDAV; also takes ,token=VARIABLE or ,profile=NAME',
    },
    checkpoint: {
      value: 'PATTERN',
      help:
        'files that a preempted, stopped or requeued task keeps for its next attempt, such as ' +
        'state/ (repeatable)',
    },
    env: {
      short: 'e',
      value: 'NAME[=VALUE]',
      help: 'set or pass on a variable (repeatable)',
    },
  }),
  ...under('Time and place', {
    queue: { value: 'NAME', help: 'queue at the home site' },
    priority: {
      value: 'N',
      help: 'priority among your jobs: 1 to 2047, highest first (default: 1024)',
    },
    hold: { help: "hold the job until 'gridnode job release'" },
    after: {
      value: 'LIST',
      help: 'dependencies by id or name: afterok:3f2a,afterany:prep',
    },
    begin: { value: 'WHEN', help: 'earliest start: now+2hours, 16:00, 2030-01-20T12:00' },
    'start-by': { value: 'WHEN', help: 'every task must start by then' },
    'start-within': {
      value: 'TIME',
      help: 'expire the job if no task can be placed for this long (default: 7d)',
    },
    deadline: { value: 'WHEN', help: 'every task must end by then; same format as --begin' },
    late: { value: 'HOW', help: 'action for late tasks: end (default) or finish' },
    place: { value: 'PLACE', help: 'same as --sites anywhere, home or remote' },
    sites: { value: 'WHERE', help: 'anywhere (default), home, remote, or site names: A,B' },
    'may-submit': {
      value: 'CREDITS',
      help: 'let the tasks submit jobs, with this total budget; requires --sites',
    },
    'sites-max': { value: 'N', help: 'maximum number of sites used concurrently: 1, 2 or 3' },
    policy: { value: 'POLICY', help: 'cheapest, soonest or balanced (default)' },
    require: { value: 'EXPR', help: "site requirements: 'speed_permille >= 1500'" },
    rank: { value: 'EXPR', help: "site preference, highest value first: 'cores_free'" },
  }),
  ...under('Cost', {
    budget: {
      value: 'CREDITS',
      help: 'maximum cost of the job (default: based on its size)',
    },
    'at-most': { value: 'LIST', help: 'highest acceptable price: core-hour=2,gpu-hour=15' },
    network: {
      value: 'USE',
      help: 'allow: tasks may connect to outside peers; none: such connections fail (default: they stop the task)',
    },
    interruptible: {
      help: 'accept cheaper capacity that hosts may preempt; a preempted task runs again',
    },
    project: { value: 'NAME', help: 'project to charge' },
    allocation: {
      value: 'NAME',
      help: 'site allocation that pays for remote tasks; see also --project',
    },
  }),
  ...under('Notifications', {
    notify: {
      value: 'LIST',
      help:
        'notify on: start, end, fail (the first failed task), stuck, budget (90 % spent), ' +
        'all; also walltime-50, -80, -90 and -100 (percent used)',
    },
    'notify-to': { value: 'ADDRESS', help: 'comma-separated email addresses' },
  }),
}

/** The options in the short help of `submit`. */
const commonOptions = [
  'name',
  'array',
  'each',
  'cores',
  'memory',
  'walltime',
  'gpus',
  'nodes',
  'ntasks-per-node',
  'in',
  'image',
  'out',
  'env',
  'after',
  'begin',
  'deadline',
  'sites',
  'budget',
  'project',
]

/** The details that the short descriptions omit. */
export const jobOptionNotes = [
  '--in takes a file or directory (append ,readonly to let tasks share it); an http(s) or s3 URL, ' +
    "optionally followed by ,name=PATH ,sha256=HEX ,bytes=A-B or ,token=VARIABLE; or a site's data " +
    "set, data:NAME[/PATH]. {task} is replaced by the task number. For S3 profiles, see 'gridnode " +
    "help data'. --each takes a local or s3:// pattern, and a task gets only its own match. " +
    '--image takes docker://REFERENCE, oras://REFERENCE, a .sif or .sqsh file or its URL, a ' +
    'directory, or data:NAME/PATH. --out takes a pattern such as results/*.csv, and is repeatable.',
  'With --nodes, the script runs on the first node and starts its processes with srun or mpirun. ' +
    '--cores, --memory and --gpus then apply to each node.',
  'A name has at most 128 bytes. In --after, separate the conditions with ? if any one suffices. ' +
    "The default budget is from 100 cr up to the site's limit. If a site is named home, remote or " +
    'anywhere, --sites selects that site.',
].join('\n\n')

/** Returns the options, marked so that the short help lists only those in `names`. */
export function showingOnly(names: readonly string[], options: OptionTable): OptionTable {
  return Object.fromEntries(
    Object.entries(options).map(([name, spec]) => [
      name,
      { ...spec, isAdvanced: !names.includes(name) },
    ]),
  )
}

/** The options that describe a job, shared by `submit`, `quote`, `rent` and `resubmit`. */
export const jobOptionTable: OptionTable = showingOnly(
  commonOptions,
  Object.fromEntries(
    entriesOf(optionHelp).map(([name, help]) => {
      const option = optionSpellings.get(name)?.option
      return [name, option ? specOf(option, help) : { kind: 'value', ...help }]
    }),
  ),
)

export function specOf(name: OptionName, help: OptionHelp): OptionSpec {
  const { kind = 'value', shownAs, aliases } = optionTable[name]
  return { kind, ...(shownAs && { shownAs }), ...(aliases && { aliases }), ...help }
}

/** Like `underHeading`, but the result keeps the names in its type. */
function under<Name extends string>(
  heading: string,
  options: Record<Name, OptionHelp>,
): Record<Name, OptionHelp> {
  const headed = { ...options }
  for (const [name, help] of entriesOf(options)) headed[name] = { ...help, heading }
  return headed
}
