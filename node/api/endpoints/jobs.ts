// Local API endpoints for jobs: submission, status, logs and results.

import {
  bundleChunksMax,
  bundledBytesMax,
  encodeBundle,
} from '../../../protocol/api/chunk-bundle.ts'
import { jobStates, taskStates } from '../../../protocol/api/job-states.ts'
import type { JobEvent, TasksPage } from '../../../protocol/api/jobs.ts'
import { stateFilters } from '../../../protocol/api/state-filter.ts'
import { parseJobNumber } from '../../../protocol/base/decimal-id.ts'
import { seal } from '../../../protocol/base/envelope.ts'
import type { Hash, JobId } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { parseRanges } from '../../../protocol/base/ranges.ts'
import { list, record, text } from '../../../protocol/base/shape.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { shownJob } from '../../../protocol/machine/home/archive/job-numbers.ts'
import { requestBytesMax } from '../../../protocol/rules/jobs/request.ts'
import { viewerOf } from '../../http/caller.ts'
import { wholeFile, type FileStream } from '../../http/endpoint.ts'
import { askShape } from '../../http/job-request-schema.ts'
import { operations } from '../../http/openapi/operations.ts'
import { submission } from '../../http/openapi/submission-body.ts'
import {
  atMost,
  booleanParam,
  count,
  json,
  noParams,
  noteOr,
  oneOf,
  optional,
  query,
  required,
  stringParam,
} from '../../http/params.ts'
import { refused, type Reply } from '../../http/refusal.ts'
import { stagingRefusal } from '../../loop/refusals.ts'
import { get } from '../../loop/tables.ts'
import { noteAgent } from '../../monitoring/agent-contacts.ts'
import { lostChunkCause } from '../../staging/staging-error.ts'
import { clock } from '../../system/clock.ts'
import { batchJobsMax, batchText } from '../../views/jobs/batch-view.ts'
import { estimateCompletion } from '../../views/jobs/completion-estimate.ts'
import { displacedFile } from '../../views/jobs/displaced-file.ts'
import { withFailures, withMessages } from '../../views/jobs/failures.ts'
import { rerunsOf } from '../../views/jobs/failures/reruns.ts'
import { listJobs } from '../../views/jobs/job-list.ts'
import { resultList, resultNamed } from '../../views/jobs/job-results.ts'
import { jobEnd, jobEvents, taskLog } from '../../views/jobs/job-streams.ts'
import { jobDetail, whyResponse } from '../../views/jobs/job-view.ts'
import { receivedFiles } from '../../views/jobs/received-files.ts'
import { resultDownload, resultsTar, resultsZip } from '../../views/jobs/result-downloads.ts'
import { resultTree, treeFile } from '../../views/jobs/result-tree.ts'
import { estimateStart } from '../../views/jobs/start/start-estimate.ts'
import { taskPage, taskPageMax } from '../../views/jobs/task-page.ts'
import {
  asSeen,
  visibleTo,
  maySee,
  publicDetail,
  publicTask,
  publicWhy,
  type Reader,
} from '../../views/jobs/visibility.ts'
import { schedulingOf } from '../../views/site/queue-order.ts'
import { bearerOf } from '../bearer.ts'
import { cancelJob } from '../cancel-job.ts'
import { nextChangeOf } from '../changed-jobs.ts'
import { confirmDelivery, ownDelivery, type Delivery, type Download } from '../delivery.ts'
import { logPartsOf } from '../job-requests.ts'
import { selectTask } from '../request-target.ts'
import { submitScript } from '../submit/script-submission.ts'
import { submit } from '../submit/submission.ts'
import { endpoint, isTrusted, logParams, ofJob, readerOf } from './endpoint.ts'

const jobsMax = 1_000
const waitSecondsMax = 300
const task = { min: 0, max: limits.taskNumberMax }

async function* eventsAsSeen(
  tables: Tables,
  reader: Reader,
  events: AsyncIterable<JobEvent>,
): AsyncIterable<JobEvent> {
  for await (const event of events) {
    yield 'summary' in event ? { ...event, summary: asSeen(tables, reader, event.summary) } : event
  }
}

const jobIds = optional(
  `with at most ${jobsMax} complete job ids of 12 hexadecimal digits`,
  (ids) => {
    const named = ids.split(',')
    const fits = named.length <= jobsMax && named.every((one) => /^[0-9a-f]{12}$/.test(one))
    return fits ? named : undefined
  },
)

export const taskQuery = query({
  state: oneOf(taskStates, undefined),
  site: stringParam,
  from: count({ ...task, otherwise: 0 }),
  limit: count({ min: 1, max: taskPageMax, otherwise: 50 }),
})

export const listTasks = ofJob(
  async (
    { tables, chunks },
    job,
    params: Parameters<typeof taskPage>[2] & { readonly id: string },
    { reader },
  ): Reply<TasksPage> => {
    const page = taskPage(tables, job, params)
    return ok(
      maySee(tables, job.id, reader, 'contents')
        ? { ...page, rows: await withMessages({ tables, chunks }, job.id, page.rows) }
        : { ...page, rows: page.rows.map(publicTask) },
    )
  },
  'summary',
)

const jobCursor = optional('as SUBMITTED-JOB, such as 1767225600000-3f2a9c0d1e4b', (text) => {
  const [, time, id] = /^(\d{1,13})-([0-9a-f]{12})$/.exec(text) ?? []
  return id === undefined ? undefined : { id, submittedEpochMs: Number(time) }
})

export const jobEndpoints = [
  /** Idempotent: the same signed job, or a script with the same nonce, returns the same job id. */
  endpoint(
    'POST /v1/jobs',
    { socket: 'user', browser: 'user', remote: 'submit', stable: operations.submitJob },
    submission,
    async (node, submitted, caller) => {
      if ('job' in submitted) {
        return submit(
          { ...node, mustProve: !isTrusted(caller), viewer: viewerOf(caller) },
          submitted,
        )
      }
      const bearer = bearerOf(caller)
      return bearer.ok ? submitScript(node, submitted, bearer.value) : bearer
    },
  ),

  /**
   * Lists jobs, newest first. `like` is a name pattern with * and ?, `owner` is a public key, and
   * `site` selects jobs with tasks at that site. `before` is `SUBMITTED-JOB`, the `submittedEpochMs`
   * and id of the last job of the preceding page.
   */
  endpoint(
    'GET /v1/jobs',
    { socket: 'user', browser: 'none', remote: 'read', stable: operations.listJobs },
    query({
      state: oneOf(['open', 'ended', 'all'], 'open'),
      user: stringParam,
      limit: count({ min: 1, max: jobsMax, otherwise: 100 }),
      skip: count({ min: 0, max: Number.MAX_SAFE_INTEGER, otherwise: 0 }),
      before: jobCursor,
      is: oneOf(jobStates, undefined),
      shown: oneOf(stateFilters, undefined),
      name: stringParam,
      like: stringParam,
      owner: stringParam,
      site: stringParam,
      queue: stringParam,
      project: stringParam,
    }),
    async (node, params, caller) => {
      const { tables, users } = node
      const reader = readerOf(node, caller)
      // A user has a different key on each machine, and a new one after each login.
      const own = viewerOf(caller)?.key
      const isOwn = own !== undefined && params.owner === own
      const whose = isOwn ? { owner: undefined, ownedBy: own } : visibleTo(reader)
      const jobs = await listJobs(tables, { ...params, ...whose })
      return ok(users.withNearlySpent(jobs).map((job) => asSeen(tables, reader, job)))
    },
  ),

  endpoint(
    'GET /v1/jobs/:id',
    { socket: 'user', browser: 'user', remote: 'read', stable: operations.getJob },
    query({
      tasks: optional('as ranges such as 3-5,9', (ranges) =>
        parseRanges(ranges, { last: task.max }),
      ),
      wait: count({ min: 0, max: waitSecondsMax, otherwise: 0 }),
      received: count({ min: 0, max: 1, otherwise: 0 }),
    }),
    ofJob(async (node, found, { tasks, wait, received }, { reader, signal }) => {
      const { tables, users } = node
      if (wait > 0) await jobEnd(node, found.id, { timeoutMs: wait * 1_000, signal })
      const job = get(tables, 'jobs', found.id)
      if (!job) return refused('not_found', `job ${found.id} has been purged`)
      const detail = asSeen(tables, reader, {
        ...jobDetail(tables, job, tasks),
        ...schedulingOf(node, job, clock.now()),
        ...(job.copyBack &&
          job.delivered !== 'awaited' &&
          job.state.kind === 'ended' && {
            expiresEpochMs: job.state.epochMs + node.self.keepResultsSeconds * 1_000,
          }),
        ...(!tasks && rerunsOf(tables, job)),
        ...(!tasks && estimateStart(node, job, clock.now())),
        ...(!tasks && estimateCompletion(tables, job, clock.now())),
      })
      if (!maySee(tables, job.id, reader, 'contents')) return ok(publicDetail(detail))
      const controls = maySee(tables, job.id, reader, 'control')
      const full = {
        ...detail,
        ...(controls && users.nearlySpentFor(job)),
        ...(!tasks && (await receivedFiles(node, job.id, received === 1))),
      }
      return ok(await withFailures(node, full, tasks))
    }, 'summary'),
  ),

  /** Lists tasks by number, starting at `from`. A short page is not necessarily the last. */
  endpoint(
    'GET /v1/view/jobs/:id/tasks',
    { socket: 'user', browser: 'user', remote: 'read' },
    taskQuery,
    listTasks,
  ),

  endpoint(
    'GET /v1/jobs/:id/why',
    { socket: 'user', browser: 'user', remote: 'read', stable: operations.explainJob },
    noParams,
    ofJob(async ({ tables, self }, job, _, { reader }) => {
      const why = {
        ...whyResponse(tables, job),
        ...schedulingOf({ tables, self }, job, clock.now()),
        ...estimateStart({ tables, self }, job, clock.now()),
      }
      return ok(maySee(tables, job.id, reader, 'contents') ? why : publicWhy(why))
    }, 'summary'),
  ),

  /** The note's signature authorizes this request. For a bearer token, the daemon signs it. */
  endpoint(
    'POST /v1/jobs/:id/cancel',
    { socket: 'user', browser: 'none', remote: 'submit', stable: operations.cancelJob },
    noteOr(limits.statementBytes, json(record({}))),
    ofJob(async (node, job, params, caller) => {
      if ('note' in params) return cancelJob(node, job, params.note, viewerOf(caller))
      const bearer = bearerOf(caller)
      if (!bearer.ok) return bearer
      const { signer, viewer } = bearer.value
      const { note } = seal(
        'request',
        { verb: 'cancel', job: job.id, at: clock.systemNow() },
        signer,
      )
      return cancelJob(node, job, note, viewer)
    }, 'summary'),
  ),

  /** Sends a signed request about a job at this or another site. */
  endpoint(
    'POST /v1/ask',
    { socket: 'user', browser: 'none', remote: 'read' },
    json(askShape, 2 * requestBytesMax),
    async (node, params, caller) =>
      caller.via === 'remote'
        ? node.requests.requestFrom(caller.viewer, params)
        : node.requests.request(params, caller.isAdmin),
  ),

  /** Streams events until the job has finished and its results have arrived. */
  endpoint(
    'GET /v1/jobs/:id/events',
    { socket: 'user', browser: 'none', remote: 'read', stable: operations.watchJob },
    noParams,
    ofJob(
      async ({ tables, watchers }, job, _, caller) =>
        ok(eventsAsSeen(tables, caller.reader, jobEvents(tables, watchers, job.id, caller.signal))),
      'summary',
    ),
  ),

  /** `task` is optional for a single-task job. `follow` streams until the task has finished. */
  endpoint(
    'GET /v1/jobs/:id/log',
    { socket: 'user', browser: 'user', remote: 'read', stable: operations.getLog },
    query({
      ...logParams,
      follow: booleanParam,
    }),
    ofJob(async (node, job, { stream, follow, ...params }, caller) => {
      const only = selectTask(node.tables, job, params.task)
      if (!only.ok) return only
      const request = { job: job.id, task: only.value, stream, follow }
      const bytes = taskLog(logPartsOf(node), request, caller.signal)
      const delivery = ownDelivery(node, job, caller)
      return ok({
        sizeBytes: undefined,
        bytes: delivery?.countedLog(request, bytes, caller.signal) ?? bytes,
      })
    }, 'contents'),
  ),

  /** `directories` includes declared output directories that are empty. */
  endpoint(
    'GET /v1/jobs/:id/results',
    { socket: 'user', browser: 'none', remote: 'read', stable: operations.listResults },
    query({ directories: booleanParam }),
    ofJob(
      async ({ tables, chunks }, job, params) =>
        resultList(tables, chunks, job, params).then(ok, stagingRefusal),
      'contents',
    ),
  ),

  endpoint(
    'GET /v1/jobs/:id/results/file',
    { socket: 'user', browser: 'user', remote: 'read', stable: operations.getResult },
    query({
      path: required('with a path from the list of results', atMost(limits.pathBytes + 16)),
    }),
    ofJob(async (node, job, { path }, caller) => {
      const { tables, chunks } = node
      const found = await resultNamed(tables, chunks, job, path)
      if (!found) return refused('not_found', `job ${shownJob(job)} has no result ${path}`)
      const file = await resultDownload(chunks, found).then(ok, stagingRefusal)
      return counted(ownDelivery(node, job, caller), { path }, file)
    }, 'contents'),
  ),

  /** Returns all results as one archive. */
  endpoint(
    'GET /v1/jobs/:id/results/all',
    { socket: 'user', browser: 'user', remote: 'read', stable: operations.getAllResults },
    query({ format: oneOf(['tar', 'zip'], 'tar') }),
    ofJob(async (node, job, { format }, caller) => {
      const pack = format === 'zip' ? resultsZip : resultsTar
      const file = await pack(node.tables, node.chunks, job).then(ok, stagingRefusal)
      return counted(ownDelivery(node, job, caller), 'archive', file)
    }, 'contents'),
  ),

  /** [ARCHIVE-6] The client has stored all results, which only it can know. */
  endpoint(
    'PUT /v1/jobs/:id/fetched',
    { socket: 'user', browser: 'none', remote: 'read' },
    json(record({})),
    ofJob(async (node, job, _, caller) => {
      confirmDelivery(node, job, caller)
      return ok(undefined)
    }, 'contents'),
  ),

  /** Returns several small results as one bundle (chunk-bundle.ts), in the requested order. */
  endpoint(
    'POST /v1/jobs/:id/results/files',
    { socket: 'user', browser: 'none', remote: 'read' },
    json(
      record({
        paths: list(text({ bytesMax: limits.pathBytes + 16 }), { min: 1, max: bundleChunksMax }),
      }),
      limits.apiBodyBytes,
    ),
    ofJob(async ({ tables, chunks }, job, { paths }) => {
      const hashes: Hash[] = []
      for (const path of paths) {
        const found = await resultNamed(tables, chunks, job, path)
        if (!found) return refused('not_found', `job ${shownJob(job)} has no result ${path}`)
        const [hash] = found.chunks
        if (!hash || found.sizeBytes > bundledBytesMax) {
          return refused('malformed', `${path} cannot be bundled; request it separately`)
        }
        hashes.push(hash)
      }
      const contents: Uint8Array[] = []
      for (const [index, small] of (await chunks.readSmall(hashes)).entries()) {
        const bytes = small ?? (await chunks.read(hashes[index]!))
        if (!bytes)
          return refused(
            'not_found',
            `${paths[index]} is no longer in the spool: ${lostChunkCause}`,
          )
        contents.push(bytes)
      }
      return ok(wholeFile(encodeBundle(contents)))
    }, 'contents'),
  ),

  /** Returns a list of `BatchRow` for the batch commands. Unknown jobs are omitted. */
  endpoint(
    'GET /v1/batch',
    { socket: 'user', browser: 'none', remote: 'read' },
    query({
      jobs: jobIds,
      numbers: optional(`with at most ${jobsMax} numbers of jobs or tasks`, (text) => {
        const numbers = text.split(',').map((one) => parseJobNumber(one) ?? 0)
        return numbers.length <= jobsMax && !numbers.includes(0) ? numbers : undefined
      }),
      state: oneOf(['open', 'all'], 'open'),
      user: stringParam,
      limit: count({ min: 1, max: batchJobsMax, otherwise: jobsMax }),
      before: jobCursor,
      /** Omits the jobs that ended before this time, in epoch milliseconds. */
      since: count({ min: 0, max: 99_999_999_999_999, otherwise: undefined }),
      beside: booleanParam,
      recent: stringParam,
      also: jobIds,
    }),
    async (node, params, caller) =>
      ok({
        sizeBytes: undefined,
        type: 'application/json' as const,
        bytes: batchText(
          node,
          { ...params, jobs: params.jobs ?? (params.numbers && []) },
          readerOf(node, caller),
        ),
      }),
  ),

  endpoint(
    'GET /v1/batch/changes',
    { socket: 'user', browser: 'none', remote: 'read' },
    query({
      jobs: jobIds,
      agent: stringParam,
      since: stringParam,
      wait: count({ min: 0, max: waitSecondsMax, otherwise: 0 }),
    }),
    async (node, { jobs, agent, since, wait }, caller) => {
      const reader = readerOf(node, caller)
      if (agent !== undefined) noteAgent(node.tables, agent, clock.now())
      const isVisible = (job: JobId): boolean =>
        (jobs !== undefined || get(node.tables, 'jobs', job)?.user === (agent ?? null)) &&
        maySee(node.tables, job, reader, 'summary')
      const request = { jobs: jobs as JobId[] | undefined, since, isVisible, waitSeconds: wait }
      return ok(await nextChangeOf(node, request, caller.signal))
    },
  ),

  /** Returns a task's output tree, or `conflict` if the task has not finished. */
  endpoint(
    'GET /v1/jobs/:id/tree',
    { socket: 'user', browser: 'none', remote: 'read' },
    query({ task: count({ ...task, otherwise: 0 }), run: oneOf(['last', 'kept'], 'last') }),
    ofJob(
      async (node, job, params) => resultTree(node, job.id, params).catch(stagingRefusal),
      'contents',
    ),
  ),

  endpoint(
    'GET /v1/jobs/:id/tree/file',
    { socket: 'user', browser: 'none', remote: 'read' },
    query({
      task: count({ ...task, otherwise: 0 }),
      path: required('with the path of a file in the tree', atMost(limits.pathBytes)),
      version: oneOf(['result', 'input'], 'result'),
      run: oneOf(['last', 'kept'], 'last'),
    }),
    ofJob(async (node, job, params, caller) => {
      const isInput = params.version === 'input'
      const file = await (isInput ? displacedFile : treeFile)(node, job.id, params).catch(
        stagingRefusal,
      )
      if (isInput || params.run === 'kept') return file
      return counted(ownDelivery(node, job, caller), params, file)
    }, 'contents'),
  ),
]

function counted(
  delivery: Delivery | undefined,
  download: Download,
  file: Awaited<Reply<FileStream>>,
) {
  return delivery && file.ok ? ok(delivery.counted(download, file.value)) : file
}
