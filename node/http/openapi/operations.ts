// Describes the stable endpoints [API-2]. An entry of the endpoint table refers to its operation as
// `stable`. The keys are the operation ids, from which generated clients name their methods, so
// they never change.

import { accountResponse } from '../../../protocol/api/schemas/account.ts'
import { allocationChange, allocationsPage } from '../../../protocol/api/schemas/allocations.ts'
import { whyResponse } from '../../../protocol/api/schemas/auctions.ts'
import {
  jobDetail,
  jobEvent,
  jobSummary,
  logLine,
  resultFile,
  submitResponse,
  tasksPage,
} from '../../../protocol/api/schemas/jobs.ts'
import { offerRow, pricesResponse } from '../../../protocol/api/schemas/prices.ts'
import {
  integer,
  list,
  named,
  object,
  optional,
  string,
  type Schema,
} from '../../../protocol/api/schemas/schema.ts'
import { jobMetrics } from '../../../protocol/api/schemas/task-metrics.ts'
import type { FileStream, Operation, ResponseFormat } from '../endpoint.ts'

const json = <T>(schema: Schema<T>): ResponseFormat<T> => ({ kind: 'json', schema })
const lines = <T>(schema: Schema<T>): ResponseFormat<AsyncIterable<T>> => ({
  kind: 'lines',
  schema,
})
const stream: ResponseFormat<FileStream> = { kind: 'bytes', isResumable: false }
const download: ResponseFormat<FileStream> = { kind: 'bytes', isResumable: true }
const empty: ResponseFormat<undefined> = { kind: 'empty' }

const logParameters = {
  task: 'The task number. Required if the job has several tasks.',
  stream: 'The stream to read.',
  follow: 'With 1, the response continues until the task has finished.',
}

export const operations = {
  submitJob: {
    summary: 'Submits a job script.',
    description:
      "The script's directives and the site's defaults apply as with `gridnode submit`. The " +
      "daemon signs the job with the token's key.",
    response: json(submitResponse),
  },
  listJobs: {
    summary: 'Lists jobs, newest first.',
    parameters: {
      state: 'Selects unfinished jobs, finished jobs, or both.',
      user: "The owner's name.",
      limit: 'Maximum number of jobs.',
      skip: 'Number of jobs to skip.',
      before:
        'Selects the next page: `submittedEpochMs`, a hyphen and the id of the last job of the preceding one.',
      is: 'Selects the jobs in this state.',
      shown: 'Selects by displayed state. `pending` includes all jobs that have not started.',
      name: "The job's exact name.",
      like: 'A name pattern with `*` and `?`.',
      owner: "The owner's public key.",
      site: 'Selects the jobs with tasks at this site.',
      queue: 'A queue of this site.',
      project: 'The project that is charged.',
    },
    response: json(list(jobSummary)),
  },
  getJob: {
    summary: 'Returns the state and details of a job.',
    parameters: {
      tasks: 'The tasks to include in `taskRows`, as ranges such as `3-5,9`.',
      wait: 'Delays the response until the job has finished, for at most this many seconds. Repeat the request until the job has `endedEpochMs`. Web servers often allow less than 60.',
      received: 'With 1, lists all files that other sites have fetched on use, not only the first.',
    },
    response: json(jobDetail),
  },
  listTasks: {
    summary: 'Lists the tasks of a job by number.',
    description: 'A short page is not necessarily the last one; continue while `next` is present.',
    parameters: {
      state: 'Selects the tasks in this state.',
      site: 'Selects the tasks at this site.',
      from: 'The first task number.',
      limit: 'Maximum number of tasks.',
    },
    response: json(tasksPage),
  },
  explainJob: {
    summary: 'Returns why a job waits, and the bids and refusals of its auctions.',
    response: json(whyResponse),
  },
  getJobMetrics: {
    summary: 'Returns the current CPU, memory and GPU usage of the running tasks of a job.',
    response: json(jobMetrics),
  },
  watchJob: {
    summary: 'Streams events until the job has finished and its results have arrived.',
    description:
      'The last event has the kind `end`, also if the job had already finished. If the stream ' +
      'breaks before it, repeat the request. Skip empty lines and unknown kinds of event. ' +
      'A client that cannot read JSON Lines can use `wait` of `GET /v1/jobs/{id}` instead.',
    response: lines(jobEvent),
  },
  cancelJob: {
    summary: 'Cancels a job.',
    description: 'The job is `cancelled` once its hosts have stopped its tasks. Idempotent.',
    response: json(jobDetail),
  },
  holdJob: {
    summary: 'Holds the tasks of a job that have not started.',
    response: json(jobDetail),
  },
  releaseJob: { summary: 'Releases a held job.', response: json(jobDetail) },
  getLog: {
    summary: 'Returns the standard output or error of a task, also while it runs.',
    description: 'A web server may close a quiet response. To follow a long task, use `log/lines`.',
    parameters: logParameters,
    response: stream,
  },
  streamLog: {
    summary: 'Streams the output of a task with positions for resuming.',
    description: 'The last line has the kind `end`. Skip empty lines.',
    parameters: {
      ...logParameters,
      tranche: 'From the last line received. If the task was placed again, the output restarts.',
      offset: '`next` of the last line received.',
    },
    response: lines(logLine),
  },
  listResults: {
    summary: 'Lists the result files that have arrived.',
    parameters: { directories: 'With 1, includes declared output directories that are empty.' },
    response: json(list(resultFile)),
  },
  getResult: {
    summary: 'Downloads one result file.',
    parameters: { path: 'A path from the list of results.' },
    response: download,
  },
  getAllResults: {
    summary: 'Downloads all results as one archive.',
    parameters: {
      format:
        'A tar archive unpacks into a directory named after the job id, a zip archive into one named after the job.',
    },
    response: download,
  },
  findMissingChunks: {
    summary: 'Returns the hashes of the chunks that must be uploaded.',
    response: json(
      named(
        'MissingChunks',
        object({
          missing: list(string()),
          bytesFree: optional(integer('How much more the user may upload before a job uses it.')),
        }),
      ),
    ),
  },
  uploadChunk: {
    summary: 'Uploads one chunk of an input file under its SHA-256 hash.',
    description:
      'Every chunk of a file but the last has exactly 4 MiB. A chunk that no job uses is ' +
      'deleted after an hour.',
    response: empty,
  },
  createTree: {
    summary: 'Combines chunks into a tree of input files for a job.',
    response: json(named('Tree', object({ treeHash: string(), sizeBytes: integer() }))),
  },
  listOffers: {
    summary: 'Lists the capacity and prices of the sites.',
    parameters: { where: 'An expression as for `--require`, such as `cores_free >= 8`.' },
    response: json(list(offerRow)),
  },
  getPrices: {
    summary: 'Returns the price list of a site.',
    parameters: { site: 'Defaults to this site.' },
    response: json(pricesResponse),
  },
  getAccount: {
    summary: "Returns the user's projects and allocations.",
    response: json(accountResponse),
  },
  listAllocations: {
    summary: 'Lists the dated allocations of projects and users, with their usage.',
    parameters: {
      payer: 'Selects the allocations of projects, or those of users.',
      name: 'Selects one project or user, even if its allocation was removed.',
      month:
        'Adds the usage by user in this month (UTC), such as `2027-03`, and the removed allocations that have any.',
      after: 'Selects the next page: `next` of the preceding one.',
      limit: 'Maximum number of allocations.',
    },
    response: json(allocationsPage),
  },
  setAllocation: {
    summary: 'Creates, changes or renews the dated allocation of a project or user.',
    description:
      'Idempotent. Omitted keys get their defaults. With the same `start`, the spending is kept. ' +
      'A later `start` is a renewal, which begins at zero on that day.',
    response: json(allocationChange),
  },
  removeAllocation: {
    summary: 'Ends a dated allocation immediately, and cancels its renewal.',
    description: 'Idempotent. Setting the allocation again restores it with its spending.',
    response: json(allocationChange),
  },
  getOpenApi: {
    summary: 'Returns the OpenAPI document of the stable endpoints.',
    response: json<object>({ json: { type: 'object', additionalProperties: true } }),
  },
} satisfies Record<string, Operation>
