// Defines the fields of `squeue --Format`, with the names from squeue(1).

import { filesOf, type Line } from '../../batch/rows.ts'
import { slurmInstant } from '../batch/value-text.ts'
import { cpus, eligibleTime, exitCode, findField, findLetter, type SlurmField } from './fields.ts'

/** Names of fields that also have a letter in `squeue --format`. */
const letters: Readonly<Record<string, string>> = {
  jobarrayid: 'i',
  jobid: 'A',
  stepid: 'i',
  stepname: 'j',
  feature: 'f',
  gres: 'b',
  groupid: 'G',
  groupname: 'g',
  name: 'j',
  nodelist: 'N',
  numnodes: 'D',
  prioritylong: 'Q',
  priority: 'p',
  reasonlist: 'R',
  shared: 'h',
  statecompact: 't',
  timelimit: 'l',
  timeused: 'M',
  userid: 'U',
  endtime: 'e',
  starttime: 'S',
  'tres-per-node': 'b',
  mincpus: 'c',
}

const none = (): string => 'N/A'
const fixed = (text: string) => (): string => text
const submitted = ({ row }: Line): string => slurmInstant(row.submittedEpochMs)

/** Heading and value of the fields that have no format letter. */
const others: Readonly<Record<string, readonly [string, SlurmField['value']]>> = {
  accruetime: ['ACCRUE_TIME', eligibleTime],
  eligibletime: ['ELIGIBLE_TIME', eligibleTime],
  admin_comment: ['ADMIN_COMMENT', none],
  system_comment: ['SYSTEM_COMMENT', none],
  allocnodes: ['ALLOC_NODES', ({ site }) => site || 'N/A'],
  allocsid: ['ALLOC_SID', fixed('0')],
  associd: ['ASSOC_ID', fixed('0')],
  batchflag: ['BATCH_FLAG', fixed('1')],
  boardspernode: ['BOARDS_PER_NODE', none],
  burstbuffer: ['BURST_BUFFER', none],
  burstbufferstate: ['BURST_BUFFER_STATE', none],
  clusterfeature: ['CLUSTER_FEATURES', none],
  container: ['CONTAINER', fixed('')],
  'cpus-per-task': ['CPUS_PER_TASK', cpus],
  'cpus-per-tres': ['CPUS_PER_TRES', none],
  cronjob: ['CRON_JOB', fixed('No')],
  deadline: [
    'DEADLINE',
    ({ row: { deadlineEpochMs: due } }) => (due === undefined ? 'N/A' : slurmInstant(due)),
  ],
  delayboot: ['DELAY_BOOT', fixed('0:00')],
  derivedec: ['DERIVED_EXIT_CODE', fixed('0')],
  exit_code: ['EXIT_CODE', waitStatus],
  hetjobid: ['HET_JOB_ID', none],
  hetjobidset: ['HET_JOB_ID_SET', none],
  hetjoboffset: ['HET_JOB_OFFSET', none],
  packjobid: ['HET_JOB_ID', none],
  packjobidset: ['HET_JOB_ID_SET', none],
  packjoboffset: ['HET_JOB_OFFSET', none],
  lastschedeval: ['LAST_SCHED_EVAL', submitted],
  licensesalloc: ['LICENSES_ALLOC', none],
  maxcpus: ['MAX_CPUS', fixed('0')],
  maxnodes: ['MAX_NODES', fixed('0')],
  'mem-per-tres': ['MEM_PER_TRES', none],
  mcslabel: ['MCSLABEL', none],
  mintime: ['MIN_TIME', none],
  network: ['NETWORK', fixed('')],
  ntpercore: ['NTASKS_PER_CORE', none],
  ntpernode: ['NTASKS_PER_NODE', none],
  ntpersocket: ['NTASKS_PER_SOCKET', none],
  ntperboard: ['NTASKS_PER_BOARD', none],
  numtasks: ['TASKS', fixed('1')],
  origin: ['ORIGIN', none],
  originraw: ['ORIGIN_RAW', none],
  pendingtime: [
    'PENDING_TIME',
    ({ row, startedEpochMs }, now) =>
      String(Math.max(0, Math.floor(((startedEpochMs ?? now) - row.submittedEpochMs) / 1_000))),
  ],
  preempttime: ['PREEMPT_TIME', none],
  prefer: ['PREFER', none],
  profile: ['PROFILE', none],
  reboot: ['REBOOT', fixed('0')],
  reqswitch: ['REQ_SWITCH', fixed('0')],
  requeue: ['REQUEUE', fixed('1')],
  resizetime: ['RESIZE_TIME', none],
  restartcnt: ['RESTART_COUNT', fixed('0')],
  siblingsactive: ['ACTIVE_SIBLINGS', none],
  siblingsactiveraw: ['ACTIVE_SIBLINGS_RAW', none],
  siblingsviable: ['VIABLE_SIBLINGS', none],
  siblingsviableraw: ['VIABLE_SIBLINGS_RAW', none],
  sperboard: ['SOCKETS_PER_BOARD', none],
  stderr: ['STDERR', (line) => filesOf(line).error],
  stdin: ['STDIN', fixed('/dev/null')],
  stdout: ['STDOUT', (line) => filesOf(line).out],
  'tres-alloc': ['TRES_ALLOC', tres],
  tres: ['TRES_ALLOC', tres],
  'tres-bind': ['TRES_BIND', none],
  'tres-freq': ['TRES_FREQ', none],
  'tres-per-job': ['TRES_PER_JOB', none],
  'tres-per-socket': ['TRES_PER_SOCKET', none],
  'tres-per-step': ['TRES_PER_STEP', none],
  'tres-per-task': ['TRES_PER_TASK', none],
  wait4switch: ['WAIT4SWITCH', fixed('0')],
}

/** squeue prints the wait status: 768 for exit code 3. */
function waitStatus(line: Line): string {
  const [code = 0, signal = 0] = exitCode(line).split(':').map(Number)
  return String(Math.max(0, code) * 256 + signal)
}

export function tres({ row }: Line): string {
  return `cpu=${row.cores},mem=${row.memoryMib}M,node=${row.nodes},billing=${row.cores}`
}

export function findLongName(name: string): SlurmField | undefined {
  const lowerName = name.toLowerCase()
  if (Object.hasOwn(letters, lowerName)) return findLetter(letters[lowerName]!)
  const other = Object.hasOwn(others, lowerName) ? others[lowerName] : undefined
  if (other) return { name, squeueTitle: other[0], value: other[1] }
  return findField(lowerName)
}
