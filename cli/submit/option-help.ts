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
      help: 'job name, at most 128 bytes (default: the script name)',
    },
    array: {
      short: 'a',
      value: 'TASKS',
      help: 'array indices: 0-15, 1-9:2, 1,5,7-9; %4 runs at most 4 tasks concurrently',
    },
    each: {
      value: 'PATTERN',
      help: 'run one task per local or s3:// match; a task gets only its match, whose path is in $GRIDNODE_INPUT',
    },
    template: { value: 'NAME', help: "use one of the site's job templates as the script" },
    dialect: { value: 'NAME', help: 'parse directives as slurm, pbs, torque, lsf or grid_engine' },
  }),
  ...under('Resources', {
    cores: { short: 'c', value: 'N', help: 'cores per task (default: 1)' },
    memory: { short: 'm', value: 'SIZE', help: 'memory per task (default: 1GiB)' },
    walltime: { short: 't', value: 'TIME', help: 'time limit per task: 90s, 2h (default: 1h)' },
    gpus: { value: 'N', help: 'GPUs per task' },
    licences: { value: 'LIST', help: 'licenses per task: matlab:2,ansys' },
  }),
  ...under('Files and environment', {
    in: {
      short: 'i',
      value: 'PATH[=NAME]',
      help:
        "input for the job's directory (repeatable): a file or directory (append ,readonly to let " +
        'tasks share it); an http(s) or s3 URL, optionally followed by ,name=PATH ,sha256=HEX ' +
        ",bytes=A-B or ,token=VARIABLE; or a site's data set, data:NAME[/PATH]. {task} is " +
        "replaced by the task number. For S3 profiles, see 'gridnode help data'",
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
      help:
        'container image: docker://REFERENCE, oras://REFERENCE, a .sif or .sqsh file or its URL, ' +
        'a directory, or data:NAME/PATH',
    },
    out: {
      short: 'o',
      value: 'PATTERN',
      help:
        'output files to return, such as results/*.csv (repeatable); default for a script with ' +
        'scheduler directives: all new and changed files',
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
      help: 'set an environment variable; without =VALUE, use its current value (repeatable)',
    },
  }),
  ...under('Scheduling', {
    queue: { value: 'NAME', help: 'queue at the home site' },
    priority: {
      value: 'N',
      help: 'priority among your jobs: 1 to 2047, highest first (default: 1024)',
    },
    hold: { help: "hold the job until 'gridnode job release'" },
    after: {
      value: 'LIST',
      help: 'dependencies: afterok:3f2a:41bb,afterany:77c0 (separate with ? if any one suffices)',
    },
    begin: { value: 'WHEN', help: 'earliest start: now+2hours, 16:00, 2030-01-20T12:00' },
    'start-by': { value: 'WHEN', help: 'every task must start by then' },
    'start-within': {
      value: 'TIME',
      help: 'expire the job if no task can be placed for this long (default: 7d)',
    },
    deadline: { value: 'WHEN', help: 'every task must end by then; same format as --begin' },
    late: { value: 'HOW', help: 'action for late tasks: end (default) or finish' },
  }),
  ...under('Placement', {
    place: { value: 'PLACE', help: 'anywhere (default), home or remote' },
    sites: { value: 'A,B', help: 'run only at these sites' },
    'may-submit': {
      value: 'CREDITS',
      help: 'let the tasks submit jobs, with this total budget; requires --sites or --place home',
    },
    'sites-max': { value: 'N', help: 'maximum number of sites used concurrently: 1, 2 or 3' },
    policy: { value: 'POLICY', help: 'cheapest, soonest or balanced (default)' },
    require: { value: 'EXPR', help: "site requirements: 'speed_permille >= 1500'" },
    rank: { value: 'EXPR', help: "site preference, highest value first: 'cores_free'" },
  }),
  ...under('Cost', {
    budget: {
      value: 'CREDITS',
      help: "maximum cost of the job (default: based on its size, from 100 up to the site's limit)",
    },
    'at-most': { value: 'LIST', help: 'highest acceptable price: core-hour=2,gpu-hour=15' },
    interruptible: {
      help: 'accept cheaper capacity that hosts may preempt; a preempted task runs again',
    },
    project: { value: 'NAME', help: 'project to charge' },
    allocation: { value: 'NAME', help: 'allocation of the home site that pays for remote tasks' },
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

/** The options that describe a job, shared by `submit`, `quote`, `rent` and `explain`. */
export const jobOptionTable: OptionTable = Object.fromEntries(
  entriesOf(optionHelp).map(([name, help]) => {
    const option = optionSpellings.get(name)?.option
    return [name, option ? specOf(option, help) : { kind: 'value', ...help }]
  }),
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
