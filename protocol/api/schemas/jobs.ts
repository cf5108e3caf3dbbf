// Schemas of the stable responses about jobs, their tasks and their results.

import { lostCheckpointReasons } from '../../rules/jobs/checkpoint.ts'
import type { DataSummary } from '../../rules/jobs/data/input-text.ts'
import type { Uploads } from '../../rules/jobs/data/upload-text.ts'
import { taskReasons } from '../../rules/jobs/task-reason.ts'
import type { Unreturned } from '../../rules/jobs/unreturned.ts'
import { lossReasons } from '../../rules/market/lost-work.ts'
import { jobStates, taskStates } from '../job-states.ts'
import { allowanceRow } from './account.ts'
import {
  failingPlaceRow,
  givenBackRow,
  obstacle,
  recalled,
  queuedAt,
  rental,
  scheduling,
  startEstimate,
  wait,
  unusableSites,
} from './auctions.ts'
import { copyBack, keptRuns } from './copy-back.ts'
import { nativeJob, proxyJob } from './native.ts'
import { receivedFiles } from './received.ts'
import {
  amount,
  anyOf,
  boolean,
  code,
  flag,
  integer,
  list,
  matching,
  named,
  object,
  oneOf,
  optional,
  string,
} from './schema.ts'
import { metricFields } from './task-metrics.ts'
import { progressRow, transferRow } from './transfers.ts'
import { contractRow, jobUsage } from './usage.ts'

const numberFields = {
  number: optional(integer('The id that users see, valid only at the home. Old jobs have none.')),
  firstTaskNumber: optional(
    integer('The tasks of an array have consecutive numbers from this one, in order of index.'),
  ),
}

export const submitResponse = named(
  'Submission',
  object({
    job: string('The job id.'),
    ...numberFields,
    already: boolean('The job had been submitted before.'),
    obstacle: optional(obstacle),
    allowance: optional(allowanceRow),
    notes: optional(
      list(
        object({
          code: string('For example `ignored_directive`, `script_warning` or `budget_limited`.'),
          line: optional(integer('The line of the script, from 1.')),
          text: string(),
        }),
        'Warnings to show to the user. Only in the first response to a job with `script`.',
      ),
    ),
  }),
)

const summaryFields = {
  job: string('The job id.'),
  ...numberFields,
  home: optional(string('Added by the command line if the job was submitted at another site.')),
  name: string(),
  user: string(),
  state: oneOf(jobStates, 'The last four states are final.'),
  note: string('One sentence that explains the state and what the job is waiting for.'),
  noteRepeatsCounts: flag('The note only repeats the counts in `tasks`.'),
  wait: optional(wait),
  staging: optional(
    object(
      {
        bytesDone: integer(),
        bytesTotal: integer(),
        unpacking: flag('A host is unpacking an image or a layer.'),
        throttled: flag("A host is waiting for a server's rate limit."),
      },
      'Progress of the hosts that are fetching inputs, summed over the hosts.',
    ),
  ),
  progress: optional(list(progressRow, 'The transfers that have lasted two seconds or more.')),
  rental: optional(rental),
  interruptible: flag('The job was submitted with `--interruptible`.'),
  submittedEpochMs: integer(),
  endedEpochMs: optional(integer()),
  tasks: named(
    'TaskCounts',
    object({
      total: integer(),
      waiting: integer(),
      queued: integer(),
      running: integer(),
      returning: integer(),
      done: integer(),
      failed: integer(),
      cancelled: integer(),
    }),
  ),
  tasksHeld: optional(integer('Number of queued tasks that are held at their hosts.')),
  tasksSuspended: optional(integer('Number of running tasks that are suspended.')),
  spent: amount('The charges accepted so far.'),
  refunded: optional(amount("The refunded part of the job's cost. Absent if there is none.")),
  held: amount('The amount that is still reserved.'),
  sites: list(string()),
  queue: optional(string('The queue at the home. Absent if the job specifies none.')),
  project: optional(string()),
  // Only while the job is open and the allowance is nearly exhausted.
  allowance: optional(allowanceRow),
  tasksIncomplete: optional(integer('Number of tasks with output files that were not returned.')),
  checkpointsLost: optional(
    integer('Number of attempts that left no checkpoint or an incomplete one.'),
  ),
  lostWork: optional(
    object(
      {
        tasks: integer('Number of runs.'),
        coreSeconds: integer('Their usage until the last contact with their host.'),
        site: string('The host of the latest one.'),
        reason: code(lossReasons, 'Why the latest one was not adopted.'),
        epochMs: integer(),
      },
      'Runs that were lost while their host was unreachable.',
    ),
  ),
  hasUploads: flag('A task has uploaded its outputs to `out_to`, or has failed to.'),
  copyBack: optional(copyBack),
  native: optional(nativeJob),
  proxy: optional(proxyJob),
  isPurged: flag('Its results and output have been deleted on request.'),
  isUnrecorded: flag('The recorder has obstructed a task, so the later ones run without it.'),
  isOthers: flag('The job belongs to another user, and the caller cannot control it.'),
}

export const jobSummary = named('JobSummary', object(summaryFields))

const preempted = named(
  'Preemptions',
  object(
    {
      times: integer(),
      site: string('The site of the latest preemption.'),
      ranMs: integer('How long that run had lasted.'),
    },
    'How often hosts have preempted interruptible tasks. Absent if they have not.',
  ),
)

export const taskRow = named(
  'Task',
  object({
    task: integer(),
    state: oneOf(taskStates),
    site: string(),
    contract: string(),
    inPlace: flag(
      'The task runs as its owner in the original directories, so nothing is copied back.',
    ),
    nativeId: optional(integer("The ID of an array task in the home's scheduler.")),
    exitCode: optional(integer('79 with the reasons `invalid_run` and `results_not_applied`.')),
    reason: optional(
      code(
        taskReasons,
        'Why the task failed. `invalid_run`: its script succeeded, but may not have seen the files that it would have seen at its home. `results_not_applied`: some of its results are not in place. The copy-back may give a `done` task one of these two later.',
      ),
    ),
    detail: optional(string('The message for users.')),
    message: optional(string('The error message in the log of a failed task, if it was read.')),
    startedEpochMs: optional(integer()),
    endedEpochMs: optional(integer()),
    ...metricFields,
    preempted: optional(preempted),
    recalled: optional(recalled),
    restarts: optional(
      integer('Number of times that the task was requeued or interrupted, and kept its files.'),
    ),
  }),
)

export const tasksPage = named(
  'TaskPage',
  object({
    rows: list(taskRow),
    next: optional(integer('`from` of the next page. Absent on the last page.')),
  }),
)

const failureGroup = named(
  'FailureGroup',
  object(
    {
      tasks: string('As ranges.'),
      count: integer(),
      first: taskRow,
      signal: optional(string('The signal that the exit code indicates, such as `SIGSEGV`.')),
      isLogMissing: flag('The logs were purged or cannot be read.'),
      tail: optional(
        object(
          {
            stream: oneOf(['stdout', 'stderr'], '`stdout` if stderr is empty.'),
            lines: list(string()),
          },
          "The first task's last lines. Absent if it printed nothing or they are not at the home.",
        ),
      ),
    },
    'Failed tasks with the same reason, exit code and error message, apart from numbers and paths.',
  ),
)

const askedRow = named(
  'ControlCommand',
  object(
    {
      verb: string(),
      nonce: string(),
      tasks: string('As ranges; empty for all tasks.'),
      epochMs: integer(),
      detail: string(),
      operator: optional(string('The operator who issued the command, if the owner did not.')),
      sites: list(
        object({
          site: string(),
          tasks: string(),
          state: code(
            ['sent', 'done', 'refused', 'void'],
            '`sent`: no response yet. `void`: the tasks had already finished.',
          ),
          words: string("The host's message."),
        }),
      ),
    },
    'A control command for a job, with the responses of its hosts.',
  ),
)

const dataSummary = object(
  {
    image: optional(string('The image as the user specified it.')),
    sourceBytes: integer('Total size of the inputs and image layers that hosts fetch by URL.'),
    datasets: list(string()),
  },
  'The image, remote inputs and data sets, if the job has any.',
)

const unreturned = object(
  {
    task: integer(),
    count: integer(),
    files: list(object({ path: string(), reason: string() }), 'The first few files.'),
    overflow: optional(
      object(
        { bytes: integer(), bytes_max: integer(), files: integer(), files_max: integer() },
        'The results exceed a limit of the host, so the task has failed.',
      ),
    ),
    kept_until_ms: optional(integer('Until when `gridnode job rescue` can download the files.')),
  },
  'The files that the first of `tasksIncomplete` did not return.',
)

const lostCheckpoint = object(
  {
    task: integer(),
    site: string(),
    reason: code(lostCheckpointReasons, 'Why the checkpoint is missing or incomplete.'),
    detail: string('The message for users.'),
    next: oneOf(
      ['partial', 'earlier', 'none'],
      'The checkpoint that the next attempt starts with.',
    ),
  },
  'The last of `checkpointsLost`.',
)

const uploads = object(
  {
    url: string(),
    files: integer(),
    bytes: integer(),
    failed: optional(
      object(
        { tasks: integer(), first: integer(), error: string() },
        'The number of tasks whose upload failed, and the first of them with its error.',
      ),
    ),
  },
  'For a job with `out_to`: what its finished tasks have uploaded.',
)

export const jobDetail = named(
  'Job',
  object({
    ...summaryFields,
    scheduling: optional(scheduling),
    start: optional(startEstimate),
    script: string('Empty with `?tasks=`.'),
    argsText: optional(string("The script's arguments for display; shortened if they are long.")),
    cores: integer(),
    memoryMib: integer(),
    gpus: optional(integer()),
    walltimeSeconds: integer(),
    policy: string(),
    budget: amount(),
    inputsBytes: integer(),
    data: optional(matching<DataSummary>()(dataSummary)),
    transfers: optional(list(transferRow, '`staging` by site and source.')),
    outputs: list(string()),
    checkpoint: optional(list(string(), 'The patterns of `--checkpoint`.')),
    lostCheckpoint: optional(lostCheckpoint),
    requirements: string(),
    taskNumbers: string('As ranges.'),
    deadlineEpochMs: optional(integer('Time by which every task must have finished.')),
    startByEpochMs: optional(integer('Time by which every task must have started.')),
    token: optional(string('The name of the token that submitted this job.')),
    parent: optional(string('The job whose task submitted this job.')),
    parentNumber: optional(integer()),
    rerunOfNumber: optional(integer()),
    rerunOf: optional(string('The job from which this one was resubmitted.')),
    reruns: optional(
      list(
        object({
          job: string(),
          number: optional(integer()),
          tasks: integer(),
          done: integer(),
          failed: integer(),
          cancelled: integer(),
        }),
        'The latest jobs that were resubmitted from this one, oldest first, with their task counts.',
      ),
    ),
    isResubmitted: flag('The `reruns` without cancelled tasks include every failed task.'),
    children: optional(
      object(
        { jobs: integer(), unfinished: integer(), spent: amount(), budget: amount() },
        'With `--may-submit`: the jobs that its tasks have submitted.',
      ),
    ),
    preempted: optional(preempted),
    sitesMax: optional(integer('Maximum number of sites that run the job at one time.')),
    atMost: optional(
      object(
        {
          task: optional(amount()),
          core_hour: optional(amount()),
          gib_hour: optional(amount()),
          gpu_hour: optional(amount()),
        },
        'Maximum prices that a bid may ask.',
      ),
    ),
    taskRows: list(
      taskRow,
      'At most 200 non-waiting tasks, failed ones first; at most 500 with `?tasks=`.',
    ),
    failures: optional(
      list(failureGroup, 'The causes of the failed tasks, for callers that may read the logs.'),
    ),
    failuresOther: optional(
      object(
        { causes: integer(), count: integer(), tasks: string('As ranges.') },
        'The failed tasks with other causes than the ten in `failures`.',
      ),
    ),
    failuresUnread: optional(
      object(
        { count: integer(), next: string('The value of `?tasks=` that examines the next ones.') },
        'The failed tasks that were not examined. One request examines at most 1,000.',
      ),
    ),
    contracts: list(contractRow),
    queuedAt: optional(queuedAt),
    unusableSites: optional(unusableSites),
    used: optional(
      object(
        {
          tasks: integer(),
          cpuMs: integer(),
          cpuMsMax: integer('CPU time that their cores could have provided while they ran.'),
          memoryBytesPeak: integer('Highest peak of any task; 0 if none was measured.'),
        },
        'Resource usage of the finished tasks whose CPU time was measured.',
      ),
    ),
    usage: optional(jobUsage),
    expiresEpochMs: optional(
      integer(
        'With `copyBack`: when the finished job and its results expire, once they are delivered.',
      ),
    ),
    endsAboutEpochMs: optional(integer('Estimated completion time. Absent if unknown.')),
    costsAbout: optional(amount('Estimated final cost. Absent if unknown.')),
    heldTasks: optional(string('Tasks under a job hold by the owner, as ranges.')),
    streams: optional(
      object(
        {
          dialect: code(['slurm', 'pbs', 'torque', 'lsf', 'grid_engine']),
          array: boolean(),
          out: string('A file name pattern of the dialect; empty for the default.'),
          error: string(),
          join: boolean(),
        },
        "Where the script's directives send standard output and error. Absent without a dialect.",
      ),
    ),
    asked: optional(list(askedRow, 'The most recent control commands, oldest first.')),
    givenBack: optional(list(givenBackRow)),
    failsAt: optional(list(failingPlaceRow)),
    keptRuns: optional(keptRuns),
    received: optional(list(receivedFiles, 'Absent with `tasks`.')),
    unreturned: optional(matching<Unreturned & { readonly task: number }>()(unreturned)),
    uploads: optional(matching<Uploads>()(uploads)),
    isSummary: flag("Another user's job: its script, output and results are not shown."),
  }),
)

export const jobEvent = named(
  'JobEvent',
  anyOf(
    object({ kind: oneOf(['state']), summary: jobSummary }),
    object({
      kind: oneOf(['transfer']),
      direction: oneOf(['in', 'out']),
      site: string(),
      bytesDone: integer(),
      bytesTotal: integer(),
    }),
    object({ kind: oneOf(['award']), site: string(), contract: string(), tasks: string() }),
    object({ kind: oneOf(['end']), summary: jobSummary }),
  ),
)

export const logLine = named(
  'LogLine',
  anyOf(
    object({
      kind: oneOf(['data']),
      tranche: string('Identifies the attempt.'),
      next: integer('The offset after these bytes.'),
      bytes: string('In base64.'),
    }),
    object({ kind: oneOf(['end']) }),
  ),
)

export const resultFile = named(
  'ResultFile',
  object({
    path: string('`TASK/path` for an array, `path` for a single job. Includes stdout and stderr.'),
    sizeBytes: integer(),
    executable: boolean(),
    modifiedEpochUs: optional(integer('Modification time. Absent if the host did not send it.')),
    mode: optional(integer('Permission bits. Absent if the host did not send them.')),
    parentModes: optional(
      list(
        integer(),
        'Modes of the innermost parent directories that no earlier entry has, outermost first.',
      ),
    ),
    omittedLinks: optional(
      list(
        string(),
        "On a task's stdout: its first symbolic links that no file of the list represents.",
      ),
    ),
    links: optional(
      list(
        object({ path: string(), target: string('The text of the link. Do not trust it.') }),
        "On a task's stdout, with `directories`: its symbolic links. Files at or below one are copies.",
      ),
    ),
    directory: optional(boolean('The entry is an empty directory.')),
    url: optional(string('The host has uploaded the file here, so the home does not have it.')),
    sha256: optional(string('The checksum of an uploaded file.')),
  }),
)
