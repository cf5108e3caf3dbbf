// Local API endpoints through which the web console submits and modifies jobs.

import type { ResubmissionResponse, DraftResponse, Value } from '../../../protocol/api/drafts.ts'
import type { AskArgs, PeekResponse, VerbResponse } from '../../../protocol/api/requests.ts'
import { parseHash, type Hash } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import {
  hash,
  integer,
  list,
  optional,
  record,
  text,
  unshape,
  type Shaped,
} from '../../../protocol/base/shape.ts'
import { shownJob } from '../../../protocol/machine/home/archive/job-numbers.ts'
import { isDataPath } from '../../../protocol/rules/jobs/data/data-list.ts'
import { summarizeList } from '../../../protocol/rules/jobs/data/list-summary.ts'
import { isStub } from '../../../protocol/rules/jobs/file-attributes.ts'
import {
  chunksOf,
  manifestBytesMax,
  packedSizeOf,
  type Manifest,
  type ManifestFile,
} from '../../../protocol/rules/jobs/manifest.ts'
import { platformShape } from '../../../protocol/rules/jobs/platform/job-platform.ts'
import { isJobAction, requestBytesMax } from '../../../protocol/rules/jobs/request.ts'
import { viewerOf, type Viewer } from '../../http/caller.ts'
import { json, noParams, note } from '../../http/params.ts'
import { refused, type ApiRefusal } from '../../http/refusal.ts'
import { get } from '../../loop/tables.ts'
import { loadTree } from '../../staging/stored-tree.ts'
import { remoteInputsOf } from '../../views/jobs/remote-inputs.ts'
import { isOwn, maySee } from '../../views/jobs/visibility.ts'
import { verifyRequest } from '../request-target.ts'
import type { Services } from '../services.ts'
import { draftContext } from '../submit/draft-context.ts'
import {
  draftDataOf,
  resolveDraftData,
  storedData,
  treeWithData,
  type ResolvedData,
} from '../submit/draft-data.ts'
import { draftPrices } from '../submit/draft-prices.ts'
import { inputTreeOf, storeInputTree } from '../submit/input-trees.ts'
import {
  dataOptionsOf,
  readDraft,
  type DataOptionError,
  type DraftContext,
} from '../submit/job-draft.ts'
import { withPreflight } from '../submit/preflight.ts'
import {
  alteredIn,
  alteredOptions,
  dependencyOptions,
  dependentsOf,
  resubmissionDraft,
} from '../submit/resubmission.ts'
import { uploaderOf } from '../uploads.ts'
import { endpoint, ofJob, strictReaderOf } from './endpoint.ts'
import { templateFields } from './templates.ts'

const inputPathsMax = 100

const part = (max: number) => integer({ min: 0, max })
const draftShape = record({
  ...templateFields,
  now: record({
    year: part(9_999),
    month: part(12),
    day: part(31),
    hour: part(23),
    minute: part(59),
    second: part(60),
  }),
  /** An earlier job of the user, whose image, URLs and data sets are included. */
  earlier: optional(text({ bytesMax: 12 })),
  /** That of the job which this one repeats. */
  platform: optional(platformShape),
})

type Draft = Shaped<typeof draftShape>

const treeShape = record({
  files: list(
    record({
      path: text({ bytesMax: 4 * limits.pathBytes }),
      sizeBytes: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
      executable: integer({ min: 0, max: 1 }),
      chunks: list(hash(), { max: manifestBytesMax }),
      modifiedEpochUs: optional(integer({ min: 1, max: Number.MAX_SAFE_INTEGER })),
    }),
    { max: limits.filesPerManifest },
  ),
  directories: list(text({ bytesMax: 4 * limits.pathBytes }), { max: limits.filesPerManifest }),
  /** Tree hash of an earlier job's inputs, to which these files are added. */
  again: optional(hash()),
  /** Only for a browser: a draft whose image, URLs and data sets are added. */
  draft: optional(draftShape),
})

const peekShape = record({
  note: text({ bytesMax: requestBytesMax }),
  task: integer({ min: 0, max: limits.taskNumberMax }),
  path: text({ bytesMax: limits.pathBytes }),
})

export const consoleJobEndpoints = [
  /** Parses a draft as `gridnode submit` would, without submitting it. */
  endpoint(
    'POST /v1/view/draft',
    { socket: 'none', browser: 'user', remote: 'none' },
    json(draftShape, 2 * limits.scriptBytes + 1_048_576),
    async (node, draft, { viewer }) => {
      const response = await parseDraft(node, draft, viewer)
      const prices = response.job && (await draftPrices(node, response.job))
      return ok({ ...response, ...(prices && { prices }) })
    },
  ),

  /** Builds an input tree. The chunks of its files may be uploaded before or after. */
  endpoint(
    'POST /v1/view/tree',
    { socket: 'user', browser: 'user', remote: 'submit' },
    json(treeShape, manifestBytesMax),
    async (node, { files, directories, again, draft }, caller) => {
      const { uploads } = node
      const [viewer, uploader] = [viewerOf(caller), uploaderOf(caller)]
      if (draft && caller.via !== 'browser')
        return refused('malformed', 'draft: only the web console may send a draft')
      const before =
        again === undefined || (await uploads.checkInputs(uploader, again))
          ? undefined
          : await reusableTree(node, again)
      if (again !== undefined && !before) {
        return refused(
          'not_found',
          'the site has no complete copy of the inputs of that job; upload them again',
        )
      }
      const own = files.map((file): ManifestFile => ({
        ...file,
        executable: file.executable === 1 ? 1 : 0,
      }))
      const manifest = withEarlier({ files: own, directories }, before)
      const data =
        draft && viewer
          ? await dataOf(node, draft, await draftContext(node, viewer))
          : ok(undefined)
      if (!data.ok) return refused('conflict', data.refusal.text)
      if (!data.value) {
        const tree = inputTreeOf(manifest)
        return tree.ok ? storeInputTree(uploads, uploader, tree.value) : tree
      }
      const tree = treeWithData(manifest, data.value)
      if (!tree.ok) return tree
      const stored = await storeInputTree(uploads, uploader, tree.value)
      if (!stored.ok) return stored
      const { secrets } = data.value
      return ok({
        ...stored.value,
        data: unshape(tree.value.key) as Value,
        ...(secrets.length > 0 && { secrets }),
      })
    },
  ),

  /** Returns a job as a draft for editing and resubmission. */
  endpoint(
    'GET /v1/view/jobs/:id/again',
    { socket: 'user', browser: 'user', remote: 'user' },
    noParams,
    ofJob(async (node, job, _, caller) => {
      // The response includes the job's variables, which may be secrets.
      if (!maySee(node.tables, job.id, strictReaderOf(node, caller), 'control')) {
        return refused('not_owner', `only the owner of job ${shownJob(job)} can resubmit it`)
      }
      const { document } = get(node.tables, 'jobNotes', job.id)!
      const { data } = document
      const stored = data && (await storedData(node.chunks, { ...document, data }))
      const needsUser = stored?.ok === false && stored.refusal === 'needs_command'
      if (needsUser && caller.via === 'browser') {
        return refused(
          'conflict',
          `job ${shownJob(job)} uses credentials, a URL with a query, --out-to or thousands of remote ` +
            'inputs, which the console cannot copy; resubmit it with gridnode resubmit',
        )
      }
      if (job.native && caller.via === 'browser') {
        const advice = 'resubmit it with gridnode resubmit on the login node'
        return refused('conflict', `job ${shownJob(job)} needs its own directory; ${advice}`)
      }
      const now = { year: 2000, month: 1, day: 1, hour: 0, minute: 0, second: 0 }
      const alone = { script: document.script, fileName: 'script', args: '', options: [], now }
      const scripted = withPreflight(
        node,
        readDraft(alone, await draftContext(node, viewerOf(caller) ?? document, alone)),
      )
      const changed = get(node.tables, 'jobOrders', job.id)?.changed ?? {}
      const latest = { ...document, ...alteredIn(changed) }
      const inputs = parseHash(latest.inputs)
      const kept = inputs && (await storedInputs(node, inputs))
      const after = changed.after || job.parked.length ? dependencyOptions(latest) : []
      const draft = resubmissionDraft(
        latest,
        scripted.job,
        caller.via === 'browser'
          ? []
          : [
              'seen_at',
              'dialect',
              'environment',
              'signal',
              'process',
              ...after.map(() => 'after' as const),
            ],
      )
      // A job in place has used files that the site has never stored.
      const needsInputs = inputs ?? job.native ?? latest.as_owner?.in_place
      const lostData = data && !kept && ['image, URLs and data sets']
      return ok({
        ...draft,
        ...(caller.via !== 'browser' && {
          original: {
            document: unshape(document) as Value,
            altered: [...alteredOptions(latest, changed), ...after],
            nodes: document.chunks?.reduce((sum, { nodes }) => sum + nodes, 0) ?? 1,
            dependents: dependentsOf(node.tables, { parent: job.id, user: document.user }),
            needsUser,
          },
        }),
        ...(lostData && { leftOut: [...(draft.leftOut ?? []), ...lostData] }),
        ...(kept
          ? { inputs: { ...kept, ...(data && { hasData: true }) } }
          : needsInputs && { inputsGone: { sizeBytes: latest.inputs_bytes } }),
      })
    }),
  ),

  endpoint(
    'GET /v1/view/jobs/:id/inputs',
    { socket: 'none', browser: 'user', remote: 'none' },
    noParams,
    ofJob(async (node, job) => ok(await remoteInputsOf(node, job.id))),
  ),

  /** Applies a job control command signed with the browser's own key. */
  endpoint(
    'POST /v1/view/jobs/:id/order',
    { socket: 'none', browser: 'user', remote: 'none' },
    note(requestBytesMax),
    ofJob((node, job, params, { viewer }) =>
      relayRequest<VerbResponse>(node, viewer, { ...params, job: job.id, args: {} }, 'control'),
    ),
  ),

  /** Lists a directory of a running task, or reads the start of a file. */
  endpoint(
    'POST /v1/view/jobs/:id/peek',
    { socket: 'none', browser: 'user', remote: 'none' },
    json(peekShape),
    ofJob((node, job, { note: signed, task, path }, { viewer }) =>
      relayRequest<PeekResponse>(
        node,
        viewer,
        { note: signed, job: job.id, args: { task, path } },
        'peek',
      ),
    ),
  ),
]

/** Handles a request that the browser has signed, with the same checks as for the command line. */
async function relayRequest<Response>(
  { self: { site }, requests }: Services,
  viewer: Viewer,
  sent: { readonly note: string; readonly job: string; readonly args: AskArgs },
  kind: 'control' | 'peek',
): Promise<Outcome<Response, ApiRefusal>> {
  const read = verifyRequest(sent.note, { site })
  if (!read.ok) return read
  const { verb, job, key } = read.value
  const isExpected = kind === 'peek' ? verb === 'peek' : isJobAction(verb)
  if (!isExpected || job !== sent.job || key !== viewer.key) {
    return refused(
      'malformed',
      `expected a ${kind} command for job ${sent.job}, signed by this browser`,
    )
  }
  const response = await requests.requestFrom(viewer, { site, note: sent.note, args: sent.args })
  if (!response.ok) return response
  return response.value.kind === 'value'
    ? ok(response.value.value as Response)
    : refused('internal', 'unexpected response from the daemon')
}

/** Invalid site defaults are ignored here; the command line reports them and rejects the job. */
async function parseDraft(node: Services, draft: Draft, viewer: Viewer): Promise<DraftResponse> {
  const context = await draftContext(node, viewer, draft)
  const resolved = await dataOf(node, draft, context)
  const data = resolved.ok ? resolved.value : undefined
  if (!data)
    return withPreflight(node, readDraft(draft, context, resolved.ok ? undefined : resolved))
  // The sizes of the dropped files are added when the tree is built.
  const summary = summarizeList(data, { files: [], directories: [] })
  const key = summary.ok
    ? ok(summary.value.key)
    : refuse({ option: 'in' as const, text: summary.refusal.detail })
  const response = withPreflight(node, readDraft(draft, context, key))
  const notes = [...response.notes, ...data.notes.map((words) => ({ line: 0, words }))]
  return { ...response, notes, data: draftDataOf(data) }
}

async function dataOf(
  { tables, chunks, sourceLookups }: Services,
  draft: Draft,
  context: DraftContext,
): Promise<Outcome<ResolvedData | undefined, DataOptionError>> {
  const [lookups, options] = [sourceLookups(context.user), dataOptionsOf(draft, context)]
  if (draft.earlier === undefined) return resolveDraftData(lookups, options, undefined)
  const note = isOwn(tables, draft.earlier, context.key)
    ? get(tables, 'jobNotes', draft.earlier)
    : undefined
  const { script = '', inputs = '', data } = note?.document ?? {}
  const stored = data && (await storedData(chunks, { inputs, data }))
  if (!stored?.ok) {
    const text = 'the inputs of the earlier job are not available; remove them and add them again'
    return refuse({ option: 'in', text })
  }
  const declared = dataOptionsOf({ script, options: [] }, context)
  return resolveDraftData(lookups, options, { ...stored.value, declared })
}

/**
 * [SUPPLY-6] A job from stored inputs is not checked. Its hosts would get all offered files, and its
 * tasks would find the private ones empty.
 */
async function reusableTree({ chunks }: Services, inputs: Hash): Promise<Manifest | undefined> {
  const tree = await loadTree(chunks, inputs).catch(() => undefined)
  return tree?.manifest.files.some(isStub) ? undefined : tree?.manifest
}

/** Returns undefined if any of the files is no longer stored. */
async function storedInputs(
  node: Services,
  inputs: Hash,
): Promise<ResubmissionResponse['inputs'] | undefined> {
  const manifest = await reusableTree(node, inputs)
  if (!manifest || (await node.chunks.missing(chunksOf(manifest))).size > 0) return undefined
  const files = manifest.files.filter(({ path }) => !isDataPath(path))
  return {
    treeHash: inputs,
    sizeBytes: packedSizeOf(manifest),
    files: files.length,
    paths: files.slice(0, inputPathsMax).map(({ path }) => path),
  }
}

/** Merges two manifests. New files replace earlier ones with the same path. */
function withEarlier(own: Manifest, earlier: Manifest | undefined): Manifest {
  const paths = new Set(own.files.map(({ path }) => path))
  const kept = earlier?.files.filter(({ path }) => !paths.has(path)) ?? []
  const directories = new Set([...own.directories, ...(earlier?.directories ?? [])])
  const links = earlier?.links?.filter(({ path }) => !paths.has(path)) ?? []
  return { files: [...own.files, ...kept], directories: [...directories], links }
}
